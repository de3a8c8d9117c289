# Stands in for ZooKeeper's image where no registry is reached: the published jars, and what a compose file relies on.
FROM zkbridge-stand-in/java:17
RUN useradd --system --uid 1000 zookeeper \
    && mkdir -p /conf /data /datalog \
    && chown zookeeper:zookeeper /conf /data /datalog
COPY jars /opt/zookeeper/lib
COPY log4j.properties /opt/zookeeper/log4j.properties
COPY zkCli.sh /usr/local/bin/zkCli.sh
COPY docker-entrypoint.sh /docker-entrypoint.sh
VOLUME ["/data", "/datalog"]
EXPOSE 2181 2888 3888 8080
USER zookeeper
ENTRYPOINT ["/docker-entrypoint.sh"]
