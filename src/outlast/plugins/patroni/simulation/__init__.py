"""Patroni in virtual time: its own code (``adapter``) on a model of PostgreSQL, etcd and the network (``model``)."""
