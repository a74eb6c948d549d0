"""Workload ``cdc``: inserts rows while a logical replication consumer streams them."""

from typing import Final

CDC: Final = "cdc"
"""The name of the workload. The history also uses it as the operation name (``f``) of the workload's writes."""
