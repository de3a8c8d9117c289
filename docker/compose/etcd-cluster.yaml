# The external mode: three bridges on a real etcd cluster of three. Every bridge serves clients, and any one may fail.
#
#   docker compose -f docker/compose/etcd-cluster.yaml up -d
#   docker compose -f docker/compose/etcd-cluster.yaml up -d zoo1         # only one bridge, and etcd
#
# Clients connect to localhost:2181,localhost:2182,localhost:2183. docs/etcd-cluster.md describes how this mode differs
# from the others. kafka-brokers.yaml adds two Kafka brokers.
x-etcd: &etcd
  image: ${ETCD_IMAGE:-quay.io/coreos/etcd:v3.6.16}
  restart: unless-stopped
  environment: &etcd-environment
    ETCD_DATA_DIR: /etcd-data
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
    ETCD_INITIAL_CLUSTER_TOKEN: zkbridge
    ETCD_AUTO_COMPACTION_RETENTION: 1h
  stop_grace_period: 30s

x-bridge: &bridge
  image: ${ZKBRIDGE_IMAGE:-zkbridge/zkbridge:latest}
  # If no registry has the image, it is built from this repository, which takes minutes.
  build:
    context: ../..
    dockerfile: docker/Dockerfile
  restart: unless-stopped
  environment:
    ZKBRIDGE_ETCD_ENDPOINTS: etcd1:2379,etcd2:2379,etcd3:2379
    ZOO_MAX_CLIENT_CNXNS: 0
  # A bridge waits for etcd by itself, but would fill its log while it waits.
  depends_on: [etcd1, etcd2, etcd3]
  read_only: true
  # A bridge stores only its myid file here. The image runs as uid 1000.
  tmpfs: ["/data:uid=1000"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 30s

services:
  etcd1:
    <<: *etcd
    environment:
      <<: *etcd-environment
      ETCD_NAME: etcd1
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd1:2380
    volumes: ["etcd1:/etcd-data"]
  etcd2:
    <<: *etcd
    environment:
      <<: *etcd-environment
      ETCD_NAME: etcd2
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd2:2380
    volumes: ["etcd2:/etcd-data"]
  etcd3:
    <<: *etcd
    environment:
      <<: *etcd-environment
      ETCD_NAME: etcd3
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd3:2380
    volumes: ["etcd3:/etcd-data"]

  zoo1:
    <<: *bridge
    ports: ["${ZKBRIDGE_PORT_1:-2181}:2181"]
  zoo2:
    <<: *bridge
    ports: ["${ZKBRIDGE_PORT_2:-2182}:2181"]
  zoo3:
    <<: *bridge
    ports: ["${ZKBRIDGE_PORT_3:-2183}:2181"]

volumes:
  etcd1:
  etcd2:
  etcd3:
