# One standalone server with its own durable store. It replaces the image `zookeeper`.
#
#   docker compose -f docker/compose/bridge.yaml up -d
#   docker compose -f docker/compose/bridge.yaml logs -f bridge
#
# The settings are those of ZooKeeper's official image; docs/docker.md has the table. Clients connect to port 2181.
services:
  bridge:
    image: ${ZKBRIDGE_IMAGE:-zkbridge/zkbridge:latest}
    # If no registry has the image, it is built from this repository, which takes minutes.
    build:
      context: ../..
      dockerfile: docker/Dockerfile
    restart: unless-stopped
    environment:
      ZOO_MY_ID: 1
      ZOO_TICK_TIME: 2000
      ZOO_MAX_CLIENT_CNXNS: 0
      ZOO_4LW_COMMANDS_WHITELIST: "ruok,srvr,stat,mntr,conf,isro"
    ports:
      - "${ZKBRIDGE_PORT:-2181}:2181"
    volumes:
      - data:/data
    # The server writes only to its volume.
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # Long enough to answer requests in flight and to sync.
    stop_grace_period: 30s

volumes:
  data:
