"""Probes for the ``still_works`` check: synchronous replication, WAL archiving, logical slots and read ports."""
