# An ensemble of three servers, configured with the variables of ZooKeeper's official image.
#
#   docker compose -f docker/compose/ensemble.yaml up -d
#   docker compose -f docker/compose/ensemble.yaml exec zoo1 zkServer.sh status     # leader or follower
#   docker compose -f docker/compose/ensemble.yaml kill zoo1                        # the others keep serving
#
# Clients connect to localhost:2181,localhost:2182,localhost:2183. docs/members.md covers the loss of a member.
# kafka-brokers.yaml adds two Kafka brokers. ensemble-flags.yaml configures the same ensemble with etcd's flags.
#
# Upgrade one member at a time, and wait until it is healthy before the next:
#
#   ZKBRIDGE_IMAGE=zkbridge/zkbridge:NEXT docker compose -f docker/compose/ensemble.yaml up -d --no-deps --wait zoo1
x-server: &server
  image: ${ZKBRIDGE_IMAGE:-zkbridge/zkbridge:latest}
  # If no registry has the image, it is built from this repository, which takes minutes.
  build:
    context: ../..
    dockerfile: docker/Dockerfile
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Long enough to transfer leadership, answer requests in flight and sync.
  stop_grace_period: 30s

x-servers: &servers >-
  server.1=zoo1:2888:3888;2181
  server.2=zoo2:2888:3888;2181
  server.3=zoo3:2888:3888;2181

services:
  zoo1:
    <<: *server
    environment: {ZOO_MY_ID: 1, ZOO_MAX_CLIENT_CNXNS: 0, ZOO_SERVERS: *servers}
    ports: ["${ZKBRIDGE_PORT_1:-2181}:2181"]
    volumes: ["data1:/data"]
  zoo2:
    <<: *server
    environment: {ZOO_MY_ID: 2, ZOO_MAX_CLIENT_CNXNS: 0, ZOO_SERVERS: *servers}
    ports: ["${ZKBRIDGE_PORT_2:-2182}:2181"]
    volumes: ["data2:/data"]
  zoo3:
    <<: *server
    environment: {ZOO_MY_ID: 3, ZOO_MAX_CLIENT_CNXNS: 0, ZOO_SERVERS: *servers}
    ports: ["${ZKBRIDGE_PORT_3:-2183}:2181"]
    volumes: ["data3:/data"]

volumes:
  data1:
  data2:
  data3:
