"""Declares what the Patroni system supports, such as a DCS and standby clusters."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast._internal.postgres.traits import SERVER_TRAITS

TRAITS: Final = replace(
    SERVER_TRAITS,
    title="Patroni",
    dcs="etcd",
    builds=("postgres", "patroni"),
    has_standby_clusters=True,
    has_hostnames=True,
    adapts_sync=True,
    notable_log_phrases=(
        "exceeds maximum replication lag",
        "not the healthiest",
        "leader lock",
        "session lock",
    ),
)
