"""Watches one lab for the web UI.

Each PostgreSQL server is sampled twice a second, in the same way as by the exporter. The full cluster view, which
``outlast status`` shows, costs more to read. The watcher reads it only every few seconds, and whenever a role changes.
For other systems, such as etcd, the roles come from that view, which is then read about once a second.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from dataclasses import asdict, replace
from functools import partial
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between, wall_ms
from outlast._internal.base.config.cluster import NodeSpec
from outlast._internal.base.config.traits import traits_of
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
from outlast._internal.lab.clusters.changed_timeouts import changed_timeouts
from outlast._internal.lab.clusters.shown_view import patient_view
from outlast._internal.lab.hosts.base import Host
from outlast._internal.lab.hosts.state import labs_folder
from outlast._internal.lab.interfaces.base import (
    Cluster,
    ClusterView,
    HasLeaderRecord,
    HasServers,
    NodeView,
    Role,
)
from outlast._internal.lab.interfaces.patience import Patience, silence_limit_s
from outlast._internal.lab.interfaces.wait import stop_polling
from outlast._internal.lab.net.base import Rule
from outlast._internal.monitoring.exporter.config import ExporterTarget
from outlast._internal.monitoring.exporter.node_watch import PROBE_TIMEOUT_S, NodeWatch
from outlast._internal.monitoring.exporter.sql_probe import KeptConnection
from outlast._internal.monitoring.exporter.state import NodeSamples
from outlast._internal.places.attached.guarded import ManagedCluster
from outlast._internal.postgres.servers.settings import POSTGRES_PORT
from outlast._internal.results.history.live import Live, read_live

LOOK_S: Final = 0.33
SAMPLE_S: Final = 0.5
LOCK_S: Final = 0.5
SLOW_S: Final = 10.0
UNWHOLE_S: Final = 1.0
"""How often the full cluster view is read while the cluster is starting or unhealthy, to show a recovery promptly."""

SOON_S: Final = 0.3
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
        self._servers: dict[str, NodeSamples] = {}
        self._view = ClusterView(False, None, ())
        self._hosts: Mapping[str, Host] = {}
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
        self._servers = {}
        self.scene = LabSnapshot(
            self.name,
            spec.system,
            spec.profile,
            spec.sync,
            tuple(nodes),
            faults=self.scene.faults,
            run=self.scene.run,
            changed_timeouts=changed_timeouts(spec),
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
            looks += [self._poll_node(cluster, node) for node in cluster.spec.nodes]
        if isinstance(cluster, HasLeaderRecord) and _has_lock(cluster):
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

    def _say(self, entry: LogEntry, at_ms: int | None = None) -> None:
        event: JSON = {"at_ms": at_ms or wall_ms(), **asdict(entry)}
        self.events.append(event)
        self._send("event", event)

    def _node(self, name: str) -> NodeSnapshot:
        return next(node for node in self.scene.nodes if node.name == name)

    # Pollers

    async def _poll_node(self, cluster: Cluster, node: NodeSpec) -> None:
        assert isinstance(cluster, HasServers)
        spec = cluster.spec
        # An address that several servers share does not identify a standby.
        is_shared = sum(other.address == node.address for other in spec.nodes) > 1
        server = NodeSamples(ExporterTarget(node.name, "" if is_shared else node.address, POSTGRES_PORT))
        self._servers[node.name] = server
        connect = partial(cluster.connect, node.name, database=spec.database, timeout_s=PROBE_TIMEOUT_S)

        def limit_s() -> float:
            return 0.0 if self._is_off(node.name) else silence_limit_s()

        watch = NodeWatch(
            server, KeptConnection(connect), spec.user, partial(self._show_server, node), limit_s
        )
        await watch.run(partial(asyncio.sleep, SAMPLE_S))

    def _is_off(self, name: str) -> bool:
        return name in self._hosts and not self._hosts[name].is_on

    def _show_server(self, spec: NodeSpec) -> None:
        """Show the result of a server's latest probe."""
        server = self._servers[spec.name]
        was_standby = server.sample is not None and server.sample.in_recovery
        may_be_primary = server.has_timed_out and not was_standby and not self._is_off(spec.name)
        node = replace(self._node(spec.name), is_late=server.is_late, may_be_primary=may_be_primary)
        if server.why:
            node = replace(node, role="silent", state="unreachable", healthy=False)
        elif server.sample is not None:
            as_standby = Role.READ_ONLY if spec.role == "read-only" else Role.STANDBY
            node = replace(
                node,
                role=str(as_standby if server.sample.in_recovery else Role.PRIMARY),
                timeline=server.sample.timeline or node.timeline,  # only a streaming standby reports one
                write_obstacle=server.write_obstacle,
            )
        if was_standby and node == self._node(spec.name):
            return  # The lag comes with the primary's sample.
        now = self.scene.with_node(node)
        self._show(replace(now, nodes=tuple(self._with_replication(node, now.primary) for node in now.nodes)))

    def _with_replication(self, node: NodeSnapshot, primary: str | None) -> NodeSnapshot:
        """Return a node with its current lag and synchronous state."""
        source = self._servers[primary].sample if primary else None
        server = self._servers.get(node.name)
        if source is None or server is None or server.why or node.name == primary:
            return replace(node, lag_bytes=None, sync="")
        if row := source.standby(node.name, server.target.address):
            return replace(node, lag_bytes=row.lag_bytes, sync=row.sync)
        # The full view also knows cascading standbys, and those that only their slot identifies.
        seen = next((member for member in self._view.nodes if member.name == node.name), None)
        is_streaming = server.sample is not None and server.sample.is_streaming
        if seen is not None and is_streaming and self._view.primary == primary:
            return replace(node, lag_bytes=seen.lag_bytes, sync=seen.sync or "")
        return replace(node, lag_bytes=None, sync="")

    async def _poll_lock(self, cluster: HasLeaderRecord) -> None:
        while True:
            start = now_ns()
            with contextlib.suppress(OSError, TimeoutError):
                lock = await cluster.leader_record()
                self._show(replace(self.scene, lock=lock))
            await asyncio.sleep(max(LOCK_S, 20 * seconds_between(start, now_ns())))

    async def _poll_faults(self, cluster: Cluster) -> None:
        with contextlib.suppress(OutlastError, OSError):
            self._log_earlier_faults(cluster)
        while True:
            with contextlib.suppress(OutlastError, OSError):
                faults = tuple(map(_open_fault, journal.entries(cluster.lab)))
                self._show(replace(self.scene, faults=faults))
                # Await before reading ``self.scene``, because the other pollers change it meanwhile.
                links = await self._links(cluster) if faults else ()
                self._show(replace(self.scene, links=links))
            await asyncio.sleep(LOOK_S)

    def _log_earlier_faults(self, cluster: Cluster) -> None:
        """Log the faults that were injected before the lab was watched, each at its own time."""
        for entry in reversed(journal.entries(cluster.lab)):
            fault = _open_fault(entry)
            if fault not in self.scene.faults:
                self._say(fault.start_entry(), round(entry.path.stat().st_mtime * 1000))
                self.scene = replace(self.scene, faults=(fault, *self.scene.faults))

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
        patience = Patience()
        while True:
            self._hurry.clear()
            self._hosts = latest.lab.hosts
            # An attached cluster keeps its tunnels in the first attachment.
            viewed = cluster if lookup.is_attached(self.name) else latest
            view = self._view = await patient_view(viewed, patience, services=True)
            said = {node.name: node for node in view.nodes}
            nodes = []
            for node in (*self.scene.nodes, *_new_services(view, self.scene)):
                seen = said.get(node.name)
                if seen is not None:
                    node = replace(node, state=seen.state, healthy=seen.healthy, address=seen.address)
                    if has_servers and node.role == "silent":
                        node = replace(node, state="unreachable", healthy=False)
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
        before: dict[str, NodeSamples] = {}
        while True:
            await asyncio.sleep(1.0)
            run = self.scene.run
            now = {name: replace(server) for name, server in self._servers.items() if server.is_up}
            point: JSON = {
                "at_ms": wall_ms(),
                "nodes": _activity(before, now),
                "lag": {node.name: node.lag_bytes for node in self.scene.nodes if node.lag_bytes is not None},
                "faults": [fault.label for fault in self.scene.faults],
                "run": None if run is None or not run.is_running else run_document(run, _published_ms(run)),
            }
            before = now
            self.figures.append(point)
            self._send("figures", point)


def _activity(before: Mapping[str, NodeSamples], now: Mapping[str, NodeSamples]) -> dict[str, JSON]:
    """Return the chart figures of each server that has been sampled again since ``before``."""
    activity: dict[str, JSON] = {}
    for name, server in now.items():
        earlier = before.get(name, server)
        elapsed_s = seconds_between(earlier.sampled_ns, server.sampled_ns)
        if earlier.sample and server.sample and elapsed_s > 0:
            activity[name] = asdict(figures(earlier.sample, server.sample, elapsed_s))
    return activity


def _has_lock(cluster: Cluster) -> bool:
    """Return whether the leader holds a lock in a DCS. A monitor also records a leader, but has no lock."""
    manager = cluster.attached.manager if isinstance(cluster, ManagedCluster) else cluster.spec.system
    return bool(cluster.spec.dcs or traits_of(manager).dcs)


def _open_fault(entry: journal.Entry) -> OpenFault:
    return OpenFault(entry.injection.fault, entry.injection.targets, entry.path.name)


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
