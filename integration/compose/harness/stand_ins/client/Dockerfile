# A client in a container: Debian's Python with Debian's kazoo, older than the one that the other suites use.
FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends python3 python3-kazoo \
    && rm -rf /var/lib/apt/lists/*
