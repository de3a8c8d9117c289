# Two Kafka 3.9 brokers in ZooKeeper mode. Combine this file with one that defines three servers:
#
#   cd docker/compose
#   docker compose -f ensemble.yaml -f kafka-brokers.yaml up -d --wait
#   docker compose -f ensemble.yaml -f kafka-brokers.yaml exec kafka1 /opt/kafka/bin/kafka-topics.sh \
#       --bootstrap-server kafka1:9092 --create --topic first --replication-factor 2
#
# ensemble-flags.yaml and etcd-cluster.yaml work too. With etcd-cluster.yaml, one bridge is enough for both brokers:
#
#   docker compose -f etcd-cluster.yaml -f kafka-brokers.yaml up -d --wait kafka1 kafka2
#
# Clients inside the network use kafka1:9092,kafka2:9092, clients on this machine localhost:19092,localhost:19093.
x-kafka: &kafka
  image: ${KAFKA_IMAGE:-apache/kafka:3.9.1}
  restart: unless-stopped
  # A broker deregisters from ZooKeeper when it stops, so it must stop first.
  depends_on: [zoo1]
  healthcheck:
    # A broker opens its port once it serves.
    test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/localhost/9092"]
    interval: 5s
    timeout: 10s
    start_period: 120s
    retries: 6
  stop_grace_period: 60s

services:
  kafka1:
    <<: *kafka
    # Both brokers share the properties file, and override what differs.
    command:
      - /opt/kafka/bin/kafka-server-start.sh
      - /etc/kafka-zookeeper/server.properties
      - --override
      - broker.id=1
      - --override
      - advertised.listeners=INSIDE://kafka1:9092,OUTSIDE://localhost:${KAFKA_PORT_1:-19092}
    ports: ["${KAFKA_PORT_1:-19092}:19092"]
    volumes:
      - ./kafka/cluster.properties:/etc/kafka-zookeeper/server.properties:ro
      - kafka1:/var/lib/kafka/data
  kafka2:
    <<: *kafka
    command:
      - /opt/kafka/bin/kafka-server-start.sh
      - /etc/kafka-zookeeper/server.properties
      - --override
      - broker.id=2
      - --override
      - advertised.listeners=INSIDE://kafka2:9092,OUTSIDE://localhost:${KAFKA_PORT_2:-19093}
    ports: ["${KAFKA_PORT_2:-19093}:19092"]
    volumes:
      - ./kafka/cluster.properties:/etc/kafka-zookeeper/server.properties:ro
      - kafka2:/var/lib/kafka/data

volumes:
  kafka1:
  kafka2:
