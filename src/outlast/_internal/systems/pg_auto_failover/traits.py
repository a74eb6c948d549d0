"""The properties of the pg_auto_failover system that Outlast can look up without loading the system's code."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast._internal.postgres.traits import SERVER_TRAITS

TRAITS: Final = replace(
    SERVER_TRAITS,
    default_services=("monitor",),
    builds=("postgres", "pg_autoctl"),
    notable_log_phrases=("report_lsn", "fast_forward", "wait_primary", "draining"),
)
