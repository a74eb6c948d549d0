"""Workload ``cdc``: inserts that a consumer of logical replication follows."""
