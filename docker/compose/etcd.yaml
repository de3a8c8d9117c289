# A bridge whose store is also served as etcd's API, and a container with etcdctl beside it.
#
#   docker compose -f docker/compose/etcd.yaml up -d --wait
#   docker compose -f docker/compose/etcd.yaml run --rm etcdctl get --prefix /zk/ --keys-only
#   docker compose -f docker/compose/etcd.yaml run --rm etcdctl snapshot save /backup/tree.db
#
# Port 2379 exposes the whole tree regardless of ACLs, so it is published only on the loopback address.
services:
  bridge:
    image: ${ZKBRIDGE_IMAGE:-zkbridge/zkbridge:latest}
    # If no registry has the image, it is built from this repository, which takes minutes.
    build:
      context: ../..
      dockerfile: docker/Dockerfile
    restart: unless-stopped
    environment:
      ZKBRIDGE_ETCD_ADDR: "0.0.0.0:2379"
    ports:
      - "${ZKBRIDGE_PORT:-2181}:2181"
      - "127.0.0.1:${ETCD_PORT:-2379}:2379"
    volumes:
      - data:/data
    read_only: true
    stop_grace_period: 30s

  # `up` does not start this service. Use `run etcdctl …` for each command.
  etcdctl:
    image: ${ETCD_IMAGE:-quay.io/coreos/etcd:v3.6.16}
    profiles: [tools]
    entrypoint: ["/usr/local/bin/etcdctl", "--endpoints=http://bridge:2379"]
    volumes:
      - backup:/backup
    depends_on:
      bridge:
        condition: service_healthy

volumes:
  data:
  backup:
