"""Probes the lab at a fixed interval. Each probe has its own task, so one that hangs does not delay the others.

All nodes are probed at the same instants, so that their WAL positions can be compared.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable
from pathlib import Path

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.units import NS_PER_S
from outlast._internal.lab.interfaces.patience import SILENCE_S, Patience
from outlast._internal.monitoring.exporter.config import ExporterConfig
from outlast._internal.monitoring.exporter.node_watch import NodeWatch
from outlast._internal.monitoring.exporter.probes import StoreProbe, probes_of
from outlast._internal.monitoring.exporter.sql_probe import SqlProbe
from outlast._internal.monitoring.exporter.state import LabSamples, NodeSamples
from outlast._internal.results.history.live import read_live


class Sampler:
    """Runs the probes and keeps their latest results in ``state``.

    Args:
        folder: The directory of the exporter's lab host. ``read_live`` finds the lab's latest run from there.
    """

    def __init__(self, config: ExporterConfig, folder: Path) -> None:
        self.state = LabSamples(config)
        self._config = config
        self._folder = folder
        self._patience = Patience()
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
        config, options = self._config, f"-c statement_timeout={int(SILENCE_S * 1000)}"
        probe = SqlProbe(
            node.target, dbname=config.database, user=config.user, passfile=config.passfile, options=options
        )
        watch = NodeWatch(node, probe, config.balancer_user, lambda: self.state.follow(now_ns()))
        await watch.run(self._next_round)

    async def _probe_managers(self) -> None:
        assert self._manager is not None
        with self._patience.round(SILENCE_S):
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
