"""Probes the lab at a fixed interval. Each probe has its own task, so one that hangs does not delay the others.

All nodes are probed at the same instants, so that their WAL positions can be compared.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final

import psycopg

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.units import NS_PER_S
from outlast._internal.monitoring.exporter.config import ExporterConfig
from outlast._internal.monitoring.exporter.probes import LOOK_TIMEOUT_S, StoreProbe, probes_of
from outlast._internal.monitoring.exporter.sample import QUERY, sample_of
from outlast._internal.monitoring.exporter.sql_probe import SqlProbe
from outlast._internal.monitoring.exporter.state import LabSamples, NodeSamples
from outlast._internal.postgres.servers.writable import WriteWatch
from outlast._internal.results.history.live import read_live

WHY_CHARS_MAX: Final = 160


class Sampler:
    """Runs the probes and keeps their latest results in ``state``.

    Args:
        folder: The directory of the exporter's lab host. ``read_live`` finds the lab's latest run from there.
    """

    def __init__(self, config: ExporterConfig, folder: Path) -> None:
        self.state = LabSamples(config)
        self._config = config
        self._folder = folder
        self._probes = probes_of(config.system)
        self._manager = self._probes.manager(config) if self._probes.manager else None

    async def run(self) -> None:
        """Sample until cancelled."""
        async with asyncio.TaskGroup() as group:
            for node in self.state.nodes.values():
                group.create_task(self._watch(node))
            if self._manager is not None:
                group.create_task(self._every_round(self._probe_managers))
            if self._config.dcs and (look := self._probes.store) is not None:
                group.create_task(self._every_round(lambda: self._probe_store(look)))
            group.create_task(self._every_round(self._read_live_run))

    async def _watch(self, node: NodeSamples) -> None:
        """Probe one node at each interval, reusing the connection until it fails."""
        config, options = self._config, f"-c statement_timeout={int(LOOK_TIMEOUT_S * 1000)}"
        probe = SqlProbe(
            node.target, dbname=config.database, user=config.user, passfile=config.passfile, options=options
        )
        writes = WriteWatch(config.balancer_user)
        while True:
            await self._next_round()
            start = now_ns()
            try:
                (row,) = await probe.rows(QUERY)
                sample = sample_of(row)
                node.write_obstacle = "" if sample.in_recovery else await probe.ask(writes.sample)
                node.sample, node.sampled_ns = sample, now_ns()
                node.is_up, node.why = True, ""
            except (psycopg.Error, OSError, TimeoutError) as error:
                node.downs += node.is_up
                node.is_up = False
                node.why = (str(error).strip().splitlines() or ["timed out"])[0][:WHY_CHARS_MAX]
            node.took_s = seconds_between(start, now_ns())
            self.state.follow(now_ns())

    async def _probe_managers(self) -> None:
        assert self._manager is not None
        self.state.managers = await self._manager.sample()

    async def _probe_store(self, look: StoreProbe) -> None:
        self.state.store = await look(self._config.dcs)

    async def _read_live_run(self) -> None:
        self.state.live = read_live(self._folder)

    async def _every_round(self, look: Callable[[], Awaitable[None]]) -> None:
        while True:
            await self._next_round()
            await look()

    async def _next_round(self) -> None:
        """Sleep until the monotonic clock reaches the next multiple of the sampling interval."""
        round_ns = int(self._config.sample_s * NS_PER_S)
        now = now_ns()
        await asyncio.sleep(seconds_between(now, math.ceil((now + 1) / round_ns) * round_ns))
