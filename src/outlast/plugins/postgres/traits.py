"""The traits of a system with PostgreSQL servers."""

from __future__ import annotations

from typing import Final

from outlast.config.traits import SystemTraits

SERVER_TRAITS: Final = SystemTraits(node_prefix="pg-node", has_servers=True, builds=("postgres",))
"""The traits to register for a PostgreSQL manager. Adjust them with ``dataclasses.replace``."""
