"""Simulates Patroni in virtual time.

``adapter`` runs Patroni's own code against ``model``, which models PostgreSQL, etcd and the network.
"""
