# Stands in for Prometheus's image where no registry is reached: Debian's package, at the paths of that image.
FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends prometheus \
    && rm -rf /var/lib/apt/lists/*
RUN mkdir -p /prometheus && chown nobody /prometheus
VOLUME ["/prometheus"]
EXPOSE 9090
USER nobody
WORKDIR /prometheus
ENTRYPOINT ["/bin/prometheus"]
CMD ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]
