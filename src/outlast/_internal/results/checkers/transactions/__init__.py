"""Checks transaction isolation by finding cycles in dependency graphs, as Adya and Elle do.

A micro-operation (``mop``) is one read or write within a transaction. In the cost bounds of this package, n
is the number of transactions and m is the number of micro-operations.
"""
