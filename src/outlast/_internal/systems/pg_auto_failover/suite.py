"""Suite ``pgaf``: failover checks with the healthcare dataset, on pg_auto_failover or another PostgreSQL system."""

from __future__ import annotations

from typing import Final

from outlast._internal.experiments.suites.suite import SuiteCheck
from outlast._internal.postgres.suites import healthcare_checks

CHECKS: Final = tuple(
    SuiteCheck(name, title, run, ("has-servers", "has-primary"))
    for name, title, run in (
        (
            "clinic-health",
            "The cluster has one primary, its standbys are in recovery, and row counts match on all nodes",
            healthcare_checks.health,
        ),
        (
            "clinic-load",
            "100 test appointments replicate to every node and are then deleted",
            healthcare_checks.load,
        ),
        (
            "clinic-controlled-failover",
            "A switchover loses no data, and clients reconnect promptly",
            healthcare_checks.controlled_failover,
        ),
        (
            "clinic-automatic-failover",
            "1,000 audit log rows survive a failover, and the old primary rejoins automatically",
            healthcare_checks.automatic_failover,
        ),
        (
            "clinic-partition",
            "A partitioned primary is detected and replaced without split brain",
            healthcare_checks.partition,
        ),
    )
)
