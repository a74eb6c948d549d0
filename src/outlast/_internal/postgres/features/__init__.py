"""The ``still_works`` check's tests of the features that a failover can break.

They cover synchronous replication, WAL archiving, logical replication slots and the proxy ports for reads.
"""
