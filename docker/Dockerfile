# An image that replaces ZooKeeper's, and also etcd's. Build it from the root of the repository:
#   docker build -f docker/Dockerfile -t zkbridge:dev .
# docs/docker.md describes its use.

FROM debian:bookworm-slim AS tools
RUN apt-get update \
    && apt-get install -y --no-install-recommends gcc git libc6-dev python3 python3-dev python3-venv \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src

# Only this stage sees the git history, so a commit that changes no source leaves the compiled layer in the cache.
FROM tools AS version
ARG ZKBRIDGE_BUILD_VERSION=
COPY . .
RUN python3 zkbridge/packaging/version.py > /version

FROM tools AS build
COPY pyproject.toml README.md LICENSE ./
COPY etcdcore etcdcore
COPY zkbridge zkbridge
# Builds the compiled wheel as `make wheels` does, and installs it into an environment that the last stage copies.
RUN python3 -m venv /opt/zkbridge \
    && python3 -m venv /opt/build \
    && /opt/build/bin/pip install --no-cache-dir --upgrade "pip>=25.1" \
    && ZKBRIDGE_BUILD_VERSION=0 /opt/build/bin/python -m zkbridge.packaging.wheels compiled /wheel \
    && /opt/build/bin/pip --python /opt/zkbridge/bin/python install --no-cache-dir /wheel/*.whl \
    && /opt/build/bin/pip --python /opt/zkbridge/bin/python uninstall -y pip setuptools
# This gives the wheel its version and installs it again. Nothing is compiled or downloaded.
COPY --from=version /version /version
RUN ZKBRIDGE_BUILD_VERSION="$(cat /version)" /opt/build/bin/python -m zkbridge.packaging.wheels compiled /wheel \
    && /opt/build/bin/pip --python /opt/zkbridge/bin/python install --no-cache-dir --no-index /wheel/*.whl

FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends netcat-openbsd python3 \
    && apt-get clean \
    && rm -rf /var/lib/apt/lists/* /usr/share/doc/* /usr/share/man/* \
    && useradd --uid 1000 --no-create-home --home-dir /data --shell /usr/sbin/nologin zookeeper \
    && mkdir -p /conf /data /datalog /logs /etcd-data /var/lib/etcd \
    && chown zookeeper:zookeeper /conf /data /datalog /logs /etcd-data /var/lib/etcd
COPY --from=build /opt/zkbridge /opt/zkbridge
COPY docker/zkServer.sh /usr/local/bin/zkServer.sh
RUN ln -s /opt/zkbridge/bin/etcdcore /usr/local/bin/etcd
# The ZOO_… defaults are those of ZooKeeper's image. `docker run` and compose files can override them.
ENV PATH=/opt/zkbridge/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    PYTHONDONTWRITEBYTECODE=1 \
    PYTHONUNBUFFERED=1 \
    ZOO_CONF_DIR=/conf \
    ZOO_DATA_DIR=/data \
    ZOO_DATA_LOG_DIR=/datalog
USER zookeeper
WORKDIR /data
VOLUME ["/data"]
EXPOSE 2181 2379 2380 7000 8080
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=10s --start-period=60s --retries=3 \
    CMD ["/opt/zkbridge/bin/python", "-P", "-m", "zkbridge.image", "health"]
ENTRYPOINT ["/opt/zkbridge/bin/python", "-P", "-m", "zkbridge.image"]
CMD ["zkServer.sh", "start-foreground"]
