"""The simulated time, network, etcd, PostgreSQL and clients that Patroni runs against. Never imports Patroni."""
