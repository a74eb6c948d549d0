"""A simulated human operator. It probes the cluster at a fixed interval and repairs lasting failures.

Plain streaming replication has no automatic failover, so a human must notice a dead primary and act. In a
drill, this module stands in for that human. It reaches each host as if through a management network, so
network faults in the lab do not affect its probes. ``OperatorPace`` sets its reaction time.

The operator fails over when several consecutive probes show that the primary accepts no writes, or that standbys
are running but none is streaming. It also removes a standby from the synchronous standbys when it stops streaming,
and adds it back when it resumes. Finally, it restarts a stopped server as a standby once that server's host can
reach the primary.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Coroutine
from typing import Any, Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import OutlastError
from outlast._internal.lab.interfaces import operator_log
from outlast._internal.lab.interfaces.base import ClusterView, Role
from outlast._internal.systems.streaming import failover, settings
from outlast._internal.systems.streaming.leadership import Record
from outlast._internal.systems.streaming.replication import ReplicationCluster

TOLD_S: Final = 5.0


class Operator:
    """The simulated human operator of one cluster. It reports each action to the ``say`` callback."""

    def __init__(self, cluster: ReplicationCluster, say: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._say = say
        self._pace = settings.PACES[cluster.spec.profile]
        self._primary = ""
        self._bad = 0
        """How many consecutive probes have shown that this primary is lost."""
        self._failed_on = ""
        self._silent: dict[str, int] = {}

    async def watch(self) -> None:
        """Probe and repair until cancelled. A failed action is retried after the next probe."""
        while True:
            await asyncio.sleep(self._pace.look_s)
            try:
                await self._probe_and_repair()
            except (OutlastError, OSError, TimeoutError) as error:
                self._say(f"simulated operator: {error}")
                self._cluster.say(f"operation failed: {error}")

    async def _probe_and_repair(self) -> None:
        cluster = self._cluster
        # Wait for any switchover to end. During a switchover, the primary stops accepting writes and loses its
        # standbys. The operator must not mistake those symptoms for a failure.
        async with cluster.leadership.held():
            pass
        view, record = await cluster.view(), cluster.leadership.read()
        if record.primary != self._primary:
            self._primary, self._bad = record.primary, 0
        sign = trouble(view, record.primary)
        self._bad = self._bad + 1 if sign else 0
        if self._bad >= self._pace.bad_looks and operator_log.allows(cluster.lab.folder, "failover"):
            self._say(f"simulated operator: {sign}; starting a failover")
            cluster.say(f"failure detected by {self._bad} consecutive probes: {sign}")
            await self._act(self._fail_over(record, sign))
            self._bad = 0
            self._silent.clear()
            self._say(f"simulated operator: promoted {cluster.leadership.read().primary}")
        elif not sign:
            await self._keep_list(view, record)
            await self._bring_back(view, record)

    async def _fail_over(self, record: Record, sign: str) -> None:
        cluster, at_ns = self._cluster, now_ns()
        node, outcome = record.primary, "started a failover that did not complete"
        try:
            node = await failover.failover(cluster, None, comes_back=False, seen=record)
            outcome = f"fenced {record.primary}, promoted {node} and pointed the standbys at it"
        finally:
            # Record a refused failover only once, although every probe retries it.
            if node != record.primary or sign != self._failed_on:
                operator_log.record(cluster.lab.folder, "failover", node, f"{outcome} ({sign})", at_ns)
            self._failed_on = sign if node == record.primary else ""

    async def _act(self, act: Coroutine[Any, Any, object]) -> None:
        """Run an action to completion even if the operator is cancelled, so that no role change is left half done."""
        task = asyncio.ensure_future(act)
        try:
            await asyncio.shield(task)
        except asyncio.CancelledError:
            await asyncio.wait([task])
            raise

    async def _keep_list(self, view: ClusterView, record: Record) -> None:
        """Set the synchronous standbys to the standbys that are streaming.

        A standby is dropped after ``bad_looks`` consecutive probes in which it was not streaming. If no
        standby is left, ``sync: on`` falls back to asynchronous commits, whereas ``strict`` and ``quorum``
        block commits.
        """
        cluster = self._cluster
        if cluster.spec.sync == "off" or not operator_log.allows(cluster.lab.folder, "sync_standbys"):
            return
        wanted = []
        for name in settings.eligible(cluster.spec, record.primary):
            streams = view.node(name).state == "streaming"
            self._silent[name] = 0 if streams else self._silent.get(name, 0) + 1
            waited_for = name in record.waits_for
            if streams or (waited_for and self._silent[name] < self._pace.bad_looks):
                wanted.append(name)
        if not wanted and cluster.spec.sync != "on":
            return
        if tuple(wanted) == record.waits_for:
            return
        async with cluster.leadership.held():
            if cluster.leadership.read() != record:
                return
            names = ", ".join(wanted) or "none"
            with operator_log.recording(cluster.lab.folder, "sync_standbys", record.primary) as steps:
                steps.append(f"set the synchronous standbys to {names}")
                await cluster.set_waits_for(wanted)
        self._say(f"simulated operator: set the synchronous standbys of {record.primary} to {names}")

    async def _bring_back(self, view: ClusterView, record: Record) -> None:
        """Start each stopped server as a standby, if its host is powered on and can reach the primary."""
        cluster = self._cluster
        for node in view.nodes:
            if node.name == record.primary or node.lsn is not None or not cluster.lab.hosts[node.name].is_on:
                continue
            with contextlib.suppress(OutlastError, TimeoutError):
                await cluster.server_config(node.name).server.ask(
                    cluster.address(record.primary), "SELECT 1", TOLD_S
                )
                await self._act(self._start(node.name))

    async def _start(self, node: str) -> None:
        cluster, folder = self._cluster, self._cluster.lab.folder
        server = cluster.server_config(node).server
        async with cluster.leadership.held():
            stopped = not await server.pids()
            if stopped and not operator_log.allows(folder, "start", node):
                return
            if not server.is_standby and not operator_log.allows(folder, "rejoin", node):
                return  # without the rejoin action, the node would start as a second primary
            with operator_log.recording(folder, "start", node) as steps:
                await cluster.bring_back(node)
                if stopped and await server.pids():
                    steps.append("started postgres")


def trouble(view: ClusterView, primary: str) -> str:
    """Return the symptom that shows that the primary is lost, or "" if there is none."""
    standbys = [node for node in view.nodes if node.role is not Role.PRIMARY]
    if view.primary != primary:
        return f"{primary} is not accepting writes"
    up = [node for node in standbys if node.lsn is not None]
    if up and not any(node.state == "streaming" for node in up):
        return f"no standby is streaming from {primary}"
    return ""
