# A bridge with its metrics in Prometheus and on a Grafana dashboard.
#
#   docker compose -f docker/compose/monitoring.yaml up -d --wait
#
# Grafana is on http://localhost:3000 (admin, admin) with the dashboard "zkbridge". Prometheus is on
# http://localhost:9090. docs/monitoring.md explains the metrics.
services:
  bridge:
    image: ${ZKBRIDGE_IMAGE:-zkbridge/zkbridge:latest}
    # If no registry has the image, it is built from this repository, which takes minutes.
    build:
      context: ../..
      dockerfile: docker/Dockerfile
    restart: unless-stopped
    environment:
      # ZooKeeper's own zoo.cfg keys for Prometheus metrics.
      ZOO_CFG_EXTRA: >-
        metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
        metricsProvider.httpPort=7000
    ports:
      - "${ZKBRIDGE_PORT:-2181}:2181"
    volumes:
      - data:/data
    read_only: true
    stop_grace_period: 30s

  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v2.53.4}
    restart: unless-stopped
    ports:
      - "127.0.0.1:${PROMETHEUS_PORT:-9090}:9090"
    volumes:
      - ./monitoring/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - prometheus-data:/prometheus
    depends_on:
      bridge:
        condition: service_healthy

  grafana:
    image: ${GRAFANA_IMAGE:-grafana/grafana:11.6.0}
    restart: unless-stopped
    ports:
      - "127.0.0.1:${GRAFANA_PORT:-3000}:3000"
    volumes:
      - ./monitoring/provisioning:/etc/grafana/provisioning:ro
      - ./monitoring/dashboards:/var/lib/grafana/dashboards:ro
      - grafana-data:/var/lib/grafana
    depends_on:
      - prometheus

volumes:
  data:
  prometheus-data:
  grafana-data:
