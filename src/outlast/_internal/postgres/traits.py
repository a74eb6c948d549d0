"""The ``SystemTraits`` (static properties of a kind of cluster) that systems with PostgreSQL servers share."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.traits import SystemTraits

SERVER_TRAITS: Final = SystemTraits(node_prefix="pg-node", has_servers=True, builds=("postgres",))
"""The traits to register for a PostgreSQL manager. Adjust them with ``dataclasses.replace``."""
