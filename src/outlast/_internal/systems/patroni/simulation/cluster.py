"""The simulated cluster of one run, as a drill sees it: its processes, its health and its targets."""

from __future__ import annotations

import contextlib
import json
import random
from collections.abc import Callable, Mapping
from types import SimpleNamespace
from typing import Any, cast

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import ClusterError
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.drill.workloads.config import CLIENT_HOST
from outlast._internal.lab.interfaces.base import Cluster, ClusterView, NodeView, Role
from outlast._internal.systems.patroni.simulation.adapter.context import Context
from outlast._internal.systems.patroni.simulation.adapter.daemon import Daemon
from outlast._internal.systems.patroni.simulation.model.environment import ClusterModel
from outlast._internal.systems.patroni.simulation.model.scheduler import VirtualProcess
from outlast._internal.systems.patroni.simulation.model.world import World


class VirtualCluster:
    """A simulated cluster: a model of the servers, etcd and the network, with a Patroni running on each node.

    The real faults select their targets through ``dcs_leader``, ``view``, ``spec`` and ``lab``, so this class
    provides them too.

    Attributes:
        powered_off: The hosts that are powered off.
    """

    def __init__(
        self,
        spec: ClusterSpec,
        context: Context,
        model: ClusterModel,
        patronis: Mapping[str, Callable[[], Any]],
    ) -> None:
        self.spec = spec
        self.context = context
        self.world = context.world = World(context.clock, model)
        self.daemons = {name: Daemon(context, name, create) for name, create in patronis.items()}
        context.daemons = self.daemons
        self.powered_off: set[str] = set()
        self.lab = SimpleNamespace(hosts=dict.fromkeys((*model.dcs, *model.servers, CLIENT_HOST)))

    @property
    def as_real(self) -> Cluster:
        """This object cast to ``Cluster``, so that the real faults' code can select hosts and rules from it."""
        return cast("Cluster", self)

    def processes(self, host: str) -> dict[str, VirtualProcess]:
        """Return a host's processes, including dead ones, by the names that faults use."""
        if host in self.daemons:
            daemon = self.daemons[host]
            postgres = self.world.servers[host].process
            return {"watchdog": daemon.watchdog.process, "patroni": daemon.process, "postgres": postgres}
        return {"etcd": self.world.etcd.members[host]}

    def bring_back(self, host: str) -> None:
        """Power a host on, and start its Patroni or etcd unless it is already alive."""
        world, clock = self.world, self.context.clock
        if host in self.powered_off:
            self.powered_off.remove(host)
            world.network.unplugged.discard(host)
        if host in self.daemons:
            if not self.daemons[host].process.is_alive:
                self.daemons[host].start(clock.jitter(0.3))
        elif not world.etcd.members[host].is_alive:
            world.etcd.members[host] = VirtualProcess(clock, host)
        world.refresh()

    def targets(self, target: str, rng: random.Random) -> tuple[str, ...]:
        """Return the hosts that a fault's target, such as ``primary``, currently refers to. There may be none."""
        with contextlib.suppress(ClusterError):
            try:
                resolve(target, self.as_real, rng).send(None)  # the coroutine never suspends here
            except StopIteration as resolved:
                return tuple(resolved.value)
        return ()

    async def leader_record(self) -> str | None:
        return self.world.key("leader")

    async def dcs_leader(self) -> str | None:
        """Return the etcd leader, or None while etcd is unavailable."""
        etcd = self.world.etcd
        return etcd.leader.host if etcd.leader and etcd.serving else None

    async def view(self) -> ClusterView:
        primary = self.world.primary()
        return ClusterView(False, primary.name if primary else None, self.nodes())

    def nodes(self) -> tuple[NodeView, ...]:
        """Return a ``NodeView`` of each node, as a real cluster would report it."""
        world, primary = self.world, self.world.primary()
        states = world.replication.sync_states(primary).items() if primary else ()
        sync = {stream.standby.name: state for stream, state in states}
        views = []
        for node in self.spec.nodes:
            server, is_managed = world.servers[node.name], self.is_managed(node.name)
            role = Role.READ_ONLY if node.role == "read-only" else Role.STANDBY
            if server.is_primary:
                role = Role.PRIMARY
            state = "running" if is_managed else "unreachable"
            stream = world.replication.receiver(server)
            is_streaming = primary is not None and stream is not None and stream.is_sending
            is_healthy = is_managed and server.accepts and (server is primary or is_streaming)
            views.append(
                NodeView(
                    node.name, role, "", 0, None, state, is_healthy, lsn=server.lsn, sync=sync.get(node.name)
                )
            )
        return tuple(views)

    def is_managed(self, node: str) -> bool:
        """Return whether a node's Patroni answers."""
        return self.daemons[node].process.is_running and self.daemons[node].api is not None

    def sync_standbys(self) -> str:
        """Return the comma-separated synchronous standbys recorded in etcd."""
        return json.loads(self.world.key("sync") or "{}").get("sync_standby") or ""

    def strays(self) -> tuple[str, ...]:
        """Return the nodes with a running Patroni that are not the primary and do not follow it, even indirectly."""
        world, primary = self.world, self.world.primary()
        following = {primary}
        for _level in world.servers:
            following |= {
                stream.standby
                for stream in world.replication.streams
                if stream.is_flowing and stream.source in following
            }
        return tuple(
            name
            for name, server in world.servers.items()
            if self.daemons[name].process.is_running and server not in following
        )

    def is_settled(self) -> bool:
        """Return whether writes succeed, and each running Patroni is idle and its server leads or follows."""
        world = self.world
        running = [daemon for daemon in self.daemons.values() if daemon.process.is_running]
        if not all(daemon.idle_at >= world.changed_at for daemon in running):
            return False
        primary = world.primary()
        if primary is None or world.key("leader") != primary.name or not self.is_managed(primary.name):
            return False
        has_writes = all(worker.is_acked for worker in world.workers if worker.is_sending or worker.follows)
        return has_writes and not self.strays()
