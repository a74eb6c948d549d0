"""Runs Patroni's own code, with its input and output connected to a simulated cluster.

An "edge" is a replacement for one of Patroni's I/O interfaces, such as its etcd connections or SQL driver.
"""
