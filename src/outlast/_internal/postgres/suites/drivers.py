"""Suite ``drivers``: builds a test program for each PostgreSQL client driver, and runs them all under each fault.

A driver whose toolchain is missing is skipped, with instructions for installing it.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from outlast._internal.experiments.suites.suite import Stage, SuiteCheck, expect
from outlast._internal.postgres.workloads.drivers.kit import KIT, Driver
from outlast._internal.postgres.workloads.drivers.load import build_for
from outlast._internal.postgres.workloads.drivers.workload import DriversWorkload
from outlast._internal.results.checkers.base import Finding


async def _builds(driver: Driver, stage: Stage) -> list[Finding]:
    DriversWorkload().check_cluster(stage.cluster.spec, {})
    tools, _ = await build_for(driver, stage.cluster.lab.hosts[stage.cluster.spec.nodes[0].name])
    return [expect("toolchain", True, tools.version)]


CHECKS: Final = tuple(
    SuiteCheck(driver.name, f"{driver.language} program using {driver.title}", partial(_builds, driver))
    for driver in KIT
)
