# Stands in for etcd's image where no registry is reached: the same programs at the same paths, and no shell.
FROM scratch
COPY bin /usr/local/bin
CMD ["/usr/local/bin/etcd"]
EXPOSE 2379 2380
# A relative --data-dir ends up here.
WORKDIR /var/lib/etcd
