# The outlast:debian image (outlast image build debian) has the Debian packages for every system and route.
# Outlast, with its Python, Patroni and etcd, is mounted into each container, so updating it needs no new image.
ARG BASE=debian:bookworm-slim
FROM $BASE
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
    postgresql-15 postgresql-15-auto-failover pg-auto-failover-cli postgresql-15-repmgr \
    pgpool2 haproxy pgbouncer pgbackrest etcd-server \
    prometheus prometheus-alertmanager prometheus-postgres-exporter \
 && rm -rf /var/lib/apt/lists/* /var/lib/postgresql/*
