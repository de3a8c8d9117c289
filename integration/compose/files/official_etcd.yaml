# A typical file for etcd's official image: its settings in the environment, its data on a volume.
services:
  etcd:
    image: ${IMAGE}
    environment:
      ETCD_NAME: from-the-environment
      ETCD_DATA_DIR: /var/lib/etcd
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd:2379
      ETCD_AUTO_COMPACTION_MODE: periodic
      ETCD_AUTO_COMPACTION_RETENTION: "1"
    command: ["/usr/local/bin/etcd"]
    ports:
      - "127.0.0.1:${PORT}:2379"
    volumes:
      - etcd-data:/var/lib/etcd

volumes:
  etcd-data:
