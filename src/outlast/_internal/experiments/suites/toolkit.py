"""System-independent helpers for suite checks: temporary faults, roles, limits and timing."""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError
from outlast._internal.drill.faults.base import with_defaults
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.run.injections import Injections
from outlast._internal.experiments.suites.suite import Stage
from outlast._internal.lab.clusters.health import wait_until_healthy
from outlast._internal.results.checkers.base import Finding, Verdict

WHOLE_TIMEOUT_S: Final = 120.0


def within_limit(
    name: str, value: float, limit: float, summary: str, *, at_least: bool = False, unit: str = ""
) -> Finding:
    """Return a finding that passes if ``value <= limit``, or if ``value >= limit`` when ``at_least`` is set."""
    holds = value >= limit if at_least else value <= limit
    told = f"{summary}: {value:g}{unit} ({'at least' if at_least else 'at most'} {limit:g}{unit})"
    return Finding(
        name, Verdict.PASS if holds else Verdict.FAIL, told, value=value, limit=limit, at_least=at_least
    )


@asynccontextmanager
async def injected(stage: Stage, name: str, targets: Sequence[str], **params: JSON) -> AsyncIterator[None]:
    """Inject a fault for the duration of a ``with`` block. Raises ClusterError if it does not take effect."""
    kind, injections = fault(name), Injections(stage.cluster, probes=False)
    stage.say(f"{name} on {', '.join(targets)}")
    try:
        opened = await injections.inject(
            kind, tuple(targets), with_defaults(kind, params), random.Random(stage.seed)
        )
        if not (record := injections.record(opened)).effective:
            raise ClusterError(f"{name} did not take effect: {record.evidence}")
        yield
    finally:
        await asyncio.shield(injections.heal_all())
        injections.require_healed()


async def primary(stage: Stage) -> str:
    """Return the name of the primary. Raises ClusterError if the cluster reports none."""
    leader = (await stage.cluster.view()).primary
    if leader is None:
        raise ClusterError("no node accepts writes")
    return leader


async def standbys(stage: Stage) -> list[str]:
    """Return the names of all nodes except the primary."""
    leads = await primary(stage)
    return [node.name for node in stage.cluster.spec.nodes if node.name != leads]


async def wait_healthy(stage: Stage, timeout_s: float = WHOLE_TIMEOUT_S) -> float:
    """Wait until the cluster is healthy, and return the seconds that took. Raises ClusterError."""
    return round(await wait_until_healthy(stage.cluster, timeout_s), 3)


async def timed(act: Callable[[], Awaitable[object]]) -> float:
    """Await ``act()``, and return how many seconds it took."""
    began = now_ns()
    await act()
    return round(seconds_between(began, now_ns()), 3)
