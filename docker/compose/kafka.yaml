# A Kafka 3.9 broker in ZooKeeper mode on a bridge.
#
#   docker compose -f docker/compose/kafka.yaml up -d --wait
#   docker compose -f docker/compose/kafka.yaml exec kafka /opt/kafka/bin/kafka-topics.sh \
#       --bootstrap-server kafka:9092 --create --topic first
#
# Clients inside the network use kafka:9092, clients on this machine localhost:19092.
services:
  bridge:
    image: ${ZKBRIDGE_IMAGE:-zkbridge/zkbridge:latest}
    # If no registry has the image, it is built from this repository, which takes minutes.
    build:
      context: ../..
      dockerfile: docker/Dockerfile
    restart: unless-stopped
    environment:
      ZOO_MAX_CLIENT_CNXNS: 0
    volumes:
      - zookeeper-data:/data
    read_only: true
    stop_grace_period: 30s

  kafka:
    image: ${KAFKA_IMAGE:-apache/kafka:3.9.1}
    restart: unless-stopped
    # The image's default command is for KRaft, so ZooKeeper mode needs a complete properties file.
    command: ["/opt/kafka/bin/kafka-server-start.sh", "/etc/kafka-zookeeper/server.properties"]
    depends_on:
      bridge:
        condition: service_healthy
    ports:
      - "${KAFKA_PORT:-19092}:19092"
    volumes:
      - ./kafka/server.properties:/etc/kafka-zookeeper/server.properties:ro
      - kafka-data:/var/lib/kafka/data
    healthcheck:
      test: ["CMD", "/opt/kafka/bin/kafka-topics.sh", "--bootstrap-server", "localhost:9092", "--list"]
      interval: 10s
      timeout: 30s
      start_period: 120s
      retries: 6
    stop_grace_period: 60s

volumes:
  zookeeper-data:
  kafka-data:
