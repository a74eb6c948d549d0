"""Injects and heals faults in the simulated Patroni cluster."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.network.net_partition import NetPartition
from outlast._internal.drill.faults.process.process_signal import END_TIMEOUT_S
from outlast._internal.lab.interfaces.base import Role
from outlast._internal.systems.patroni.cluster import MOVE_TIMEOUT_S, SYNC_TIMEOUT_S
from outlast._internal.systems.patroni.rest import is_unfinished
from outlast._internal.systems.patroni.simulation.adapter import rest
from outlast._internal.systems.patroni.simulation.adapter.context import nothing
from outlast._internal.systems.patroni.simulation.cluster import VirtualCluster
from outlast._internal.systems.patroni.simulation.model.scheduler import VirtualProcess

Heal = Callable[[], None]

NODE_PROCESSES: Final = {
    "manager": "patroni",
    "patroni": "patroni",
    "server": "postgres",
    "postgres": "postgres",
    "postmaster": "postgres",
}
DCS_PROCESSES: Final = {"server": "etcd", "etcd": "etcd"}


@dataclass(frozen=True, slots=True)
class AimedFault:
    """A drill step whose targets are known host names.

    Each public method injects one kind of fault into the simulation, and returns a function that heals it.

    The methods raise HostError where a real drill would record that the fault did not take effect. After
    healing, the caller must restart the targets' processes.
    """

    cluster: VirtualCluster
    targets: tuple[str, ...]
    params: Mapping[str, JSON]
    rng: random.Random

    def host_power_off(self) -> Heal:
        """Disconnect the hosts from the network, then kill all of their processes."""
        for host in self.targets:
            self.cluster.powered_off.add(host)
            self.cluster.world.network.unplugged.add(host)
            for process in self.cluster.processes(host).values():
                process.kill()
        return nothing

    def host_frozen(self) -> Heal:
        """Disconnect the hosts from the network and pause all of their processes."""
        cluster, unplugged = self.cluster, self.cluster.world.network.unplugged
        if off := sorted(cluster.powered_off.intersection(self.targets)):
            raise HostError(f"cannot freeze {off[0]}: the host is powered off")
        paused = [
            process
            for host in self.targets
            for process in cluster.processes(host).values()
            if process.is_running
        ]
        unplugged.update(self.targets)
        for process in paused:
            process.pause()

        def thaw() -> None:
            for process in paused:
                process.resume()
            cluster.context.spend(0.01)
            unplugged.difference_update(set(self.targets) - cluster.powered_off)

        return thaw

    def process_kill(self) -> Heal:
        """Send SIGKILL. PostgreSQL's other processes end with the postmaster."""
        for process in self._processes():
            process.kill()
        return nothing

    def process_pause(self) -> Heal:
        """Send SIGSTOP."""
        processes = self._processes()

        def set_paused(*, is_paused: bool) -> None:
            for process in processes:
                if self.params.get("process") != "postmaster":
                    (process.pause if is_paused else process.resume)()
                elif process.is_alive:
                    self.cluster.world.servers[process.host].is_postmaster_paused = is_paused

        set_paused(is_paused=True)
        return lambda: set_paused(is_paused=False)

    def process_stop(self) -> Heal:
        """Simulate SIGTERM.

        If the target is PostgreSQL, its WAL senders stop too, so the standbys miss the shutdown checkpoint.
        """
        cluster, world, processes = self.cluster, self.cluster.world, self._processes()
        for process in processes:
            if process.host not in cluster.daemons:
                process.kill()
            elif process is cluster.daemons[process.host].process:
                cluster.daemons[process.host].terminate()
            else:
                for stream in world.replication.senders(world.servers[process.host]):
                    stream.is_sending = False
                world.servers[process.host].stop("fast")

        def wait_for_end() -> None:
            if not world.changes.until(
                lambda: not any(process.is_alive for process in processes), END_TIMEOUT_S
            ):
                raise HostError(f"cannot heal the fault: the process did not exit within {END_TIMEOUT_S:g} s")

        return wait_for_end

    dcs_kill = process_kill
    dcs_pause = process_pause

    def net_partition(self) -> Heal:
        """Block the same traffic as the real ``net_partition`` fault."""
        partitions = self.cluster.world.network.partitions
        rules = NetPartition().rules(self.cluster.as_real, self.targets, self.params, self.rng)
        partitions.append(rules)
        return lambda: partitions.remove(rules)

    def switchover(self) -> Heal:
        """Request a switchover through the leader's REST API."""
        cluster, leader = self.cluster, self._leader()
        if leader is None or leader == self.params["to"]:
            raise HostError(
                "the cluster has no primary" if leader is None else f"{leader} is already the primary"
            )
        deadline = cluster.context.clock.now + SYNC_TIMEOUT_S
        while (
            cluster.spec.sync != "off"
            and not cluster.sync_standbys()
            and cluster.context.clock.now < deadline
        ):
            cluster.context.clock.sleep(0.2)
        self._ask(leader, "switchover", {"leader": leader, "candidate": self.params["to"]})
        return nothing

    def failover(self) -> Heal:
        """Request a failover. The default candidate is the standby with the highest LSN, synchronous ones first."""
        leader, candidate = self._leader(), self.params["to"]
        if candidate is None:
            standbys = [node for node in self.cluster.nodes() if node.role is Role.STANDBY and node.healthy]
            if not standbys:
                raise HostError("there is no healthy standby to promote")
            candidate = max(standbys, key=lambda node: (node.sync in ("sync", "quorum"), node.lsn or 0)).name
        self._ask(leader or str(candidate), "failover", {"candidate": candidate})
        return nothing

    def restart(self) -> Heal:
        """Have Patroni restart each target's server."""
        for node in self.targets:
            self._ask(node, "restart", {})
        return nothing

    def _processes(self) -> list[VirtualProcess]:
        name, found = str(self.params.get("process", "server")), []
        for host in self.targets:
            names = NODE_PROCESSES if host in self.cluster.daemons else DCS_PROCESSES
            found.append(self.cluster.processes(host)[names[name]])
            if not found[-1].is_alive:
                raise HostError(f"{name} is not running on {host}")
        return found

    def _leader(self) -> str | None:
        world = self.cluster.world
        primary = world.primary()
        if primary and primary.name not in self.targets and self.params["to"] not in self.targets:
            raise HostError(f"the primary is {primary.name}, not {', '.join(self.targets)}")
        if not world.etcd.serving:
            raise HostError("etcd is unreachable")
        return world.key("leader")

    def _ask(self, node: str, action: str, body: Mapping[str, JSON]) -> None:
        try:
            reply = rest.request(self.cluster.context, node, f"POST_{action}", body, MOVE_TIMEOUT_S)
        except (ConnectionError, TimeoutError) as error:
            raise HostError(str(error)) from error
        text = reply.data.decode()
        self.cluster.world.note(node, f"responded to the {action} request: {text}")
        if reply.status != 200 and not is_unfinished(reply.status, text):
            raise HostError(f"Patroni rejected the request: {text}")
