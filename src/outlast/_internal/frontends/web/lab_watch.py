"""Watches one lab for the web UI. It polls the roles three times a second, and the statistics once a second.

One connection to each PostgreSQL server is kept open. The full cluster view, which includes the manager's state and
the DCS members, costs more to read. The watcher reads that view only every few seconds, and whenever a role changes.
For other systems, such as etcd, the roles come from that view, which is then read about once a second.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import asdict, replace
from typing import Final

import psycopg

from outlast._internal.base.clock import now_ns, seconds_between, wall_ms
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import OutlastError
from outlast._internal.drill.faults import journal
from outlast._internal.frontends.web.lab_snapshot import (
    LabSnapshot,
    LinkSnapshot,
    LogEntry,
    NodeSnapshot,
    OpenFault,
    figures,
    log_entries,
)
from outlast._internal.frontends.web.recorded import recorded, run_document
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters.service_registry import service_views
from outlast._internal.lab.hosts.state import labs_folder
from outlast._internal.lab.interfaces.base import (
    Cluster,
    ClusterView,
    HasLeaderRecord,
    HasServers,
    NodeView,
    Role,
)
from outlast._internal.lab.interfaces.wait import stop_polling
from outlast._internal.lab.net.base import Rule
from outlast._internal.monitoring.exporter.sample import QUERY, NodeSample, sample_of
from outlast._internal.postgres.servers.restricted_functions import allowed_rows
from outlast._internal.postgres.servers.views import Connection, server_view, within
from outlast._internal.postgres.servers.writable import WriteWatch
from outlast._internal.results.history.live import Live, read_live

LOOK_S: Final = 0.33
FIGURES_EVERY: Final = 3
"""One in this many probes of a node also reads its statistics."""

LOCK_S: Final = 0.5
SLOW_S: Final = 10.0
UNWHOLE_S: Final = 1.0
"""How often the full cluster view is read while the cluster is starting or unhealthy, to show a recovery promptly."""

SOON_S: Final = 0.3
LOOK_TIMEOUT_S: Final = 1.0
FIGURES_KEPT: Final = 900
"""The number of chart points to keep. There is one point per second."""

LOG_ENTRIES_MAX: Final = 200
LINKS_MAX: Final = 400

Send = Callable[[str, JSON], None]
"""A function that takes a message's kind and its JSON document."""


class LabWatch:
    """Watches one lab, and keeps its latest snapshot, chart points and log entries.

    Args:
        send: Receives the messages for the browser. The first is ``history``, with the recorded chart points and log
            entries. Then come ``scene`` (a snapshot), ``figures`` (a chart point) and ``event`` (a log entry) messages,
            in chronological order.
    """

    def __init__(self, name: str, send: Send) -> None:
        self.name = name
        self._send = send
        self.scene = LabSnapshot(name, "", "", "")
        self.figures: deque[JSON] = deque(maxlen=FIGURES_KEPT)
        self.events: deque[JSON] = deque(maxlen=LOG_ENTRIES_MAX)
        self._samples: dict[str, tuple[int, NodeSample]] = {}
        self._latest: dict[str, JSON] = {}
        self._hurry = asyncio.Event()

    async def run(self) -> None:
        """Watch the lab until cancelled. Attach to it again after an error, or if its members change."""
        points, events = await asyncio.to_thread(recorded, self.name, wall_ms() - FIGURES_KEPT * 1000)
        self.figures.extend(points)
        self.events.extend(events)
        live = read_live(labs_folder() / self.name) if points else None
        # A run's start is logged when the run first appears in a snapshot. The recorded entries already include this
        # run's start, so put the run in the initial snapshot to avoid a duplicate.
        if live is not None and (live.is_running or live.verdict):
            self.scene = replace(self.scene, run=live)
        self._send("history", {"figures": list(self.figures), "events": list(self.events)})
        failure = ""
        while True:
            try:
                cluster = await asyncio.to_thread(lookup.attach, self.name, lookup.LOOK)
                self._begin(cluster)
                await self._watch(cluster)
            except OutlastError as error:
                # Until the lab's nodes are known, an error only means that the lab is still starting.
                has_started = bool(self.scene.nodes)
                if error.message != failure:
                    self._say(LogEntry("bad" if has_started else "plain", error.message))
                failure = error.message
                await asyncio.sleep(SLOW_S if has_started else UNWHOLE_S)

    def _begin(self, cluster: Cluster) -> None:
        spec = cluster.spec
        nodes = [NodeSnapshot(member.name, "", member.address) for member in spec.nodes]
        nodes += [NodeSnapshot(member.name, "dcs", member.address) for member in spec.dcs]
        self.scene = LabSnapshot(
            self.name, spec.system, spec.profile, spec.sync, tuple(nodes), run=self.scene.run
        )

    async def _watch(self, cluster: Cluster) -> None:
        """Run the pollers concurrently, until the cluster's members change or a poller raises an error."""
        looks = [
            self._poll_members(cluster),
            self._poll_faults(cluster),
            self._poll_run(cluster),
            self._tick(),
        ]
        if isinstance(cluster, HasServers):
            looks += [self._poll_node(cluster, node.name) for node in cluster.spec.nodes]
        if isinstance(cluster, HasLeaderRecord):
            looks.append(self._poll_lock(cluster))
        tasks = [asyncio.create_task(look) for look in looks]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()
        finally:
            await stop_polling(*tasks)

    # Publishing changes

    def _show(self, now: LabSnapshot) -> None:
        """Store a new snapshot. If it differs from the previous one, log the changes and send it."""
        before, self.scene = self.scene, now
        if now == before:
            return
        for entry in dict.fromkeys(log_entries(before, now)):  # a member's trouble may be the cluster's too
            self._say(entry)
        if _shape(now) != _shape(before):
            self._hurry.set()
        self._send("scene", now.document())

    def _say(self, entry: LogEntry) -> None:
        event: JSON = {"at_ms": wall_ms(), **asdict(entry)}
        self.events.append(event)
        self._send("event", event)

    def _node(self, name: str) -> NodeSnapshot:
        return next(node for node in self.scene.nodes if node.name == name)

    # Pollers

    async def _poll_node(self, cluster: Cluster, name: str) -> None:
        assert isinstance(cluster, HasServers)
        mine = next(node for node in cluster.spec.nodes if node.name == name)
        as_standby = str(Role.READ_ONLY if mine.role == "read-only" else Role.STANDBY)
        while True:
            connection: Connection | None = None
            try:
                async with asyncio.timeout(2 * LOOK_TIMEOUT_S):
                    connection = await cluster.connect(
                        name, database=cluster.spec.database, timeout_s=LOOK_TIMEOUT_S
                    )
                await self._follow(connection, name, as_standby, WriteWatch(cluster.spec.user))
            except (psycopg.Error, OSError, TimeoutError, OutlastError):
                self._samples.pop(name, None)
                self._latest.pop(name, None)
                self._lose(name)
            finally:
                if connection is not None:
                    connection.pgconn.finish()  # close without waiting, because the server may be gone
            await asyncio.sleep(LOOK_S)

    def _lose(self, name: str) -> None:
        """Mark a node as unreachable. If it was the primary, the lag of the other nodes becomes unknown."""
        led = name == self.scene.primary
        lost = replace(self._node(name), role="silent", state="unreachable", healthy=False, lag_bytes=None)
        now = self.scene.with_node(lost)
        if led:
            now = replace(now, nodes=tuple(replace(node, lag_bytes=None) for node in now.nodes))
        self._show(now)

    async def _follow(self, connection: Connection, name: str, as_standby: str, writes: WriteWatch) -> None:
        looks = 0
        while True:
            if looks % FIGURES_EVERY == 0:
                (row,) = await within(connection, allowed_rows(connection, QUERY), LOOK_TIMEOUT_S)
                sample = sample_of(row)
                self._take(name, sample)
                in_recovery, timeline = sample.in_recovery, sample.timeline
            else:
                seen = await within(connection, server_view(connection), LOOK_TIMEOUT_S)
                in_recovery, timeline = seen.in_recovery, 0 if seen.in_recovery else seen.timeline
            role = as_standby if in_recovery else str(Role.PRIMARY)
            obstacle = (
                "" if in_recovery else await within(connection, writes.sample(connection), LOOK_TIMEOUT_S)
            )
            # A standby keeps its last timeline until a sample shows it streaming, because its control file lags.
            node = self._node(name)
            node = replace(node, role=role, timeline=timeline or node.timeline, write_obstacle=obstacle)
            self._show(self.scene.with_node(node))
            looks += 1
            await asyncio.sleep(LOOK_S)

    def _take(self, name: str, sample: NodeSample) -> None:
        """Store a node's sample and update its rates. The primary's sample also updates the standbys' lag."""
        at_ns = now_ns()
        before = self._samples.get(name)
        self._samples[name] = (at_ns, sample)
        if before is not None:
            self._latest[name] = asdict(figures(before[1], sample, seconds_between(before[0], at_ns)))
        if not sample.in_recovery and name == self.scene.primary:
            said = {standby.name: standby for standby in sample.standbys}
            nodes = tuple(
                replace(
                    node,
                    lag_bytes=said[node.name].lag_bytes,
                    sync=said[node.name].sync,
                    state=said[node.name].state,
                )
                if node.name in said
                else replace(node, lag_bytes=None, sync="")
                for node in self.scene.nodes
            )
            self._show(replace(self.scene, nodes=nodes))

    async def _poll_lock(self, cluster: HasLeaderRecord) -> None:
        while True:
            start = now_ns()
            with contextlib.suppress(OSError, TimeoutError):
                lock = await cluster.leader_record()
                self._show(replace(self.scene, lock=lock))
            await asyncio.sleep(max(LOCK_S, 20 * seconds_between(start, now_ns())))

    async def _poll_faults(self, cluster: Cluster) -> None:
        folder = cluster.lab.folder / journal.FOLDER
        before: tuple[str, ...] = ()
        while True:
            names = tuple(sorted(path.name for path in folder.glob("*.json"))) if folder.is_dir() else ()
            if names != before:
                with contextlib.suppress(OutlastError, OSError):
                    injections = [
                        (entry.path.name, entry.injection) for entry in journal.entries(cluster.lab)
                    ]
                    faults = tuple(
                        OpenFault(injection.fault, injection.targets, key) for key, injection in injections
                    )
                    links = await self._links(cluster) if names else ()
                    self._show(replace(self.scene, faults=faults, links=links))
                    before = names
            elif names:
                with contextlib.suppress(OutlastError, OSError):
                    self._show(replace(self.scene, links=await self._links(cluster)))
                await asyncio.sleep(LOOK_S)
            await asyncio.sleep(LOOK_S)

    @staticmethod
    async def _links(cluster: Cluster) -> tuple[LinkSnapshot, ...]:
        if lookup.is_attached(cluster.lab.name):
            # An attached cluster's link faults are known only to the command that set the packet filters.
            return ()
        with contextlib.suppress(NotImplementedError):
            rules = [rule for rule in await cluster.lab.net.active() if not rule.permanent]
            return tuple(link for rule in rules for link in link_states(rule))[:LINKS_MAX]
        return ()

    async def _poll_run(self, cluster: Cluster) -> None:
        while True:
            live = read_live(cluster.lab.folder)
            if live is not None and not live.is_running and self.scene.run is None:
                live = None  # ignore a run that ended before the lab was watched
            self._show(replace(self.scene, run=live))
            await asyncio.sleep(2 * LOOK_S)

    async def _poll_members(self, cluster: Cluster) -> None:
        """Poll the full cluster view, and return when the lab's members or ports have changed."""
        members = _members_and_ports(cluster)
        has_servers = isinstance(cluster, HasServers)
        latest = cluster  # only a new attachment knows that another process has powered a host on
        while True:
            self._hurry.clear()
            view, services = await asyncio.gather(cluster.view(), service_views(latest))
            view = replace(view, nodes=(*view.nodes, *services))
            said = {node.name: node for node in view.nodes}
            nodes = []
            for node in (*self.scene.nodes, *_new_services(view, self.scene)):
                seen = said.get(node.name)
                if seen is not None:
                    node = replace(node, state=seen.state, healthy=seen.healthy, address=seen.address)
                    if not has_servers:
                        node = replace(node, role=_member_role(seen, view), timeline=seen.timeline or 0)
                nodes.append(node)
            now = replace(self.scene, nodes=tuple(nodes), missing=_health_problem(view))
            self._show(now if has_servers else replace(now, primary=view.primary))
            latest = await asyncio.to_thread(lookup.attach, self.name, lookup.LOOK)
            if _members_and_ports(latest) != members:
                return
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(
                    self._hurry.wait(), SLOW_S if not now.missing and has_servers else UNWHOLE_S
                )
            await asyncio.sleep(SOON_S)

    async def _tick(self) -> None:
        """Send a chart point every second."""
        while True:
            await asyncio.sleep(1.0)
            run = self.scene.run
            point: JSON = {
                "at_ms": wall_ms(),
                "nodes": dict(self._latest),
                "lag": {node.name: node.lag_bytes for node in self.scene.nodes if node.lag_bytes is not None},
                "faults": [f"{fault.fault} on {', '.join(fault.targets)}" for fault in self.scene.faults],
                "run": None if run is None or not run.is_running else run_document(run, _published_ms(run)),
            }
            self.figures.append(point)
            self._send("figures", point)


def _members_and_ports(cluster: Cluster) -> tuple[set[str], set[str]]:
    """Return the names of the members and of the published ports. A starting lab publishes its ports one by one."""
    return {member.name for member in cluster.spec.members()}, set(cluster.lab.published)


def _new_services(view: ClusterView, scene: LabSnapshot) -> Iterator[NodeSnapshot]:
    """Yield the proxies, monitors and witnesses that the snapshot does not have yet."""
    shown = {node.name for node in scene.nodes}
    for member in view.nodes:
        if member.role in (Role.BALANCER, Role.MONITOR) and member.name not in shown:
            yield NodeSnapshot(member.name, str(member.role))


def _health_problem(view: ClusterView) -> str:
    """Return why the cluster or one of its proxies is not healthy, or ""."""
    if not view.ready:
        return view.missing
    proxies = [member for member in view.nodes if member.role is Role.BALANCER]
    return ", ".join(f"{proxy.name} is {proxy.state}" for proxy in proxies if not proxy.healthy)


def _member_role(member: NodeView, view: ClusterView) -> str:
    """Return the role to show for a member of a system without PostgreSQL servers."""
    if member.state == "unreachable":
        return "silent"
    # A deposed leader may still claim to lead. That is not a split brain if commits need a quorum.
    needs_quorum = any(node.sync == "quorum" for node in view.nodes)
    is_deposed = needs_quorum and member.role is Role.PRIMARY and member.name != view.primary
    return str(Role.STANDBY if is_deposed else member.role)


def _published_ms(run: Live) -> int:
    return wall_ms() - round(seconds_between(run.at_ns, now_ns()) * 1000)


def link_states(rule: Rule) -> list[LinkSnapshot]:
    """Describe a network rule's effect on each link that it applies to."""
    what = rule.conditions
    if what.cuts:
        kind, state = "cut", "blocked" + (f" on port {', '.join(map(str, rule.ports))}" if rule.ports else "")
    else:
        parts = [f"{what.delay_ms:g} ms delay"] if what.holds else []
        parts += [f"limited to {what.rate_kbit} kbit/s"] if what.rate_kbit else []
        kind = "slow" if parts else "lossy"
        parts += [f"{what.loss_percent:g}% packet loss"] if what.loss_percent else []
        parts += [f"{what.duplicate_percent:g}% duplicated"] if what.duplicate_percent else []
        parts += [f"{what.corrupt_percent:g}% corrupted"] if what.corrupt_percent else []
        state = ", ".join(parts) or "degraded"
    return [
        LinkSnapshot(source, destination, kind, state)
        for source in rule.sources
        for destination in rule.destinations
        if source != destination
    ]


def _shape(scene: LabSnapshot) -> tuple[object, ...]:
    """Return the parts of a snapshot whose change triggers an early poll of the full cluster view."""
    return scene.primary, scene.faults, *((node.role, node.state, node.sync) for node in scene.nodes)
