"""Models time, the network, etcd, PostgreSQL and the clients. It never imports Patroni."""
