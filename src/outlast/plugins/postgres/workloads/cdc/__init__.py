"""Workload ``cdc``: inserts that a consumer of logical replication follows."""

from typing import Final

CDC: Final = "cdc"
"""The workload, and the function of its writes."""
