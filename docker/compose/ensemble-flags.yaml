# An ensemble of three servers, configured with etcd's flags. The servers are also an etcd cluster.
#
#   docker compose -f docker/compose/ensemble-flags.yaml up -d --wait
#   docker compose -f docker/compose/ensemble-flags.yaml run --rm etcdctl member list
#
# Clients connect to localhost:2181,localhost:2182,localhost:2183. The etcd port exposes the whole tree regardless of
# ACLs, so it is not published. ensemble.yaml configures the same ensemble with the variables of ZooKeeper's image.
#
# To replace a member that has lost its volume (take ID from `member list`):
#
#   docker compose -f docker/compose/ensemble-flags.yaml rm --stop --force zoo3
#   docker volume rm compose_data3
#   docker compose -f docker/compose/ensemble-flags.yaml run --rm etcdctl member remove ID
#   docker compose -f docker/compose/ensemble-flags.yaml run --rm etcdctl member add zoo3 --peer-urls=http://zoo3:2380
#   CLUSTER_STATE=existing docker compose -f docker/compose/ensemble-flags.yaml up -d --no-deps zoo3
x-server: &server
  image: ${ZKBRIDGE_IMAGE:-zkbridge/zkbridge:latest}
  # If no registry has the image, it is built from this repository, which takes minutes.
  build:
    context: ../..
    dockerfile: docker/Dockerfile
  restart: unless-stopped
  environment: {ZOO_MAX_CLIENT_CNXNS: 0}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Long enough to transfer leadership, answer requests in flight and sync.
  stop_grace_period: 30s

# Flags that all members share. The last one matters only when the volume is empty.
x-peers: &peers --listen-peer-urls=http://0.0.0.0:2380
x-etcd: &etcd --etcd-addr=0.0.0.0:2379
x-cluster: &cluster --initial-cluster=zoo1=http://zoo1:2380,zoo2=http://zoo2:2380,zoo3=http://zoo3:2380
x-state: &state --initial-cluster-state=${CLUSTER_STATE:-new}

services:
  zoo1:
    <<: *server
    command: [--name=zoo1, --initial-advertise-peer-urls=http://zoo1:2380, *peers, *etcd, *cluster, *state]
    ports: ["${ZKBRIDGE_PORT_1:-2181}:2181"]
    volumes: ["data1:/data"]
  zoo2:
    <<: *server
    command: [--name=zoo2, --initial-advertise-peer-urls=http://zoo2:2380, *peers, *etcd, *cluster, *state]
    ports: ["${ZKBRIDGE_PORT_2:-2182}:2181"]
    volumes: ["data2:/data"]
  zoo3:
    <<: *server
    command: [--name=zoo3, --initial-advertise-peer-urls=http://zoo3:2380, *peers, *etcd, *cluster, *state]
    ports: ["${ZKBRIDGE_PORT_3:-2183}:2181"]
    volumes: ["data3:/data"]

  # `up` does not start this service. Use `run etcdctl …` for each command.
  etcdctl:
    image: ${ETCD_IMAGE:-quay.io/coreos/etcd:v3.6.16}
    profiles: [tools]
    entrypoint: ["/usr/local/bin/etcdctl", "--endpoints=http://zoo1:2379,http://zoo2:2379,http://zoo3:2379"]

volumes:
  data1:
  data2:
  data3:
