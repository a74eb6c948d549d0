"""The ``still_works`` check's tests of the features that a failover can break.

They cover synchronous replication, WAL archiving, replication slots, and the clients' ports, databases and logins.
"""
