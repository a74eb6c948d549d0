"""Workload ``cdc``: inserts rows while a logical replication consumer streams them."""

from typing import Final

CDC: Final = "cdc"
"""The name of the workload, which is also the function name of its writes in the history."""
