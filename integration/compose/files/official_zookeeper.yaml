# A typical file for ZooKeeper's official image: three settings in the environment, a volume, Kafka beside it.
services:
  zookeeper:
    image: ${IMAGE}
    environment:
      ZOO_MY_ID: 1
      ZOO_TICK_TIME: 1500
      ZOO_4LW_COMMANDS_WHITELIST: "srvr,conf,ruok"
    ports:
      - "${PORT}:2181"
    volumes:
      - data:/data
      - datalog:/datalog

  kafka:
    image: ${KAFKA_IMAGE}
    command: ["/opt/kafka/bin/kafka-server-start.sh", "/etc/broker/server.properties"]
    depends_on: [zookeeper]
    volumes:
      - ./official_broker.properties:/etc/broker/server.properties:ro
    restart: on-failure

volumes:
  data:
  datalog:
