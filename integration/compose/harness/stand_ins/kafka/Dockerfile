# Stands in for Kafka's image where no registry is reached: the published jars, with the scripts and the properties file
# at the paths of that image.
FROM zkbridge-stand-in/java:17
RUN useradd --system --uid 1000 appuser \
    && mkdir -p /opt/kafka/bin /opt/kafka/config /var/lib/kafka/data /tmp/kafka-logs \
    && chown -R appuser /var/lib/kafka /tmp/kafka-logs
COPY jars /opt/kafka/libs
COPY log4j.properties server.properties /opt/kafka/config/
COPY kafka-run-class.sh /opt/kafka/bin/kafka-run-class.sh
RUN for pair in kafka-server-start=kafka.Kafka kafka-topics=org.apache.kafka.tools.TopicCommand \
        kafka-configs=kafka.admin.ConfigCommand kafka-acls=kafka.admin.AclCommand \
        kafka-console-producer=org.apache.kafka.tools.ConsoleProducer \
        kafka-console-consumer=org.apache.kafka.tools.consumer.ConsoleConsumer \
        kafka-consumer-groups=org.apache.kafka.tools.consumer.group.ConsumerGroupCommand \
        kafka-verifiable-producer=org.apache.kafka.tools.VerifiableProducer \
        kafka-broker-api-versions=kafka.admin.BrokerApiVersionsCommand \
        zookeeper-shell=org.apache.zookeeper.ZooKeeperMain; do \
        script="/opt/kafka/bin/${pair%%=*}.sh"; \
        printf '#!/bin/sh\nexec /opt/kafka/bin/kafka-run-class.sh %s "$@"\n' "${pair##*=}" > "$script"; \
        chmod 755 "$script"; \
    done
VOLUME ["/var/lib/kafka/data"]
EXPOSE 9092
USER appuser
WORKDIR /
