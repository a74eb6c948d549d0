"""Models time, the network, etcd, PostgreSQL and the clients. This package never imports Patroni."""
