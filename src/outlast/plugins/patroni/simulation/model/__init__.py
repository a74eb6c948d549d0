"""Everything around Patroni: time, the network, etcd, PostgreSQL and the clients. It imports nothing of Patroni."""
