"""The traits of a system with PostgreSQL servers."""

from __future__ import annotations

from typing import Final

from outlast.config.traits import SystemTraits

SERVER_TRAITS: Final = SystemTraits(node_prefix="pg-node", has_servers=True, builds=("postgres",))
"""What a manager of PostgreSQL servers starts from, with ``dataclasses.replace``."""
