"""The faults for containers. Each is injected from outside the container, and verified by its effect."""

from __future__ import annotations

import asyncio
import random
import secrets
import signal
from collections.abc import Mapping, Sequence
from typing import Final, cast

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, number, of_target
from outlast._internal.drill.faults.network.net_partition import Hosts
from outlast._internal.drill.faults.process.process_signal import program_named
from outlast._internal.drill.faults.proofs import (
    KNOCK_S,
    SignalledProcesses,
    cut_effect,
    on_every_target,
    require_links,
)
from outlast._internal.lab.hosts.attached import remote_agent
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net import nft
from outlast._internal.lab.net.base import Rule
from outlast._internal.lab.net.netlink import NetlinkMessage, encode_batch
from outlast._internal.lab.net.ruleset import cable_table, cut_table, remove_table
from outlast._internal.places.as_written.running.faults import with_whole_dcs
from outlast._internal.places.attached.containers.machines import ContainerMachines
from outlast._internal.results.history.history import Ending

_ANY_PORT: Final = 9
"""The port used to test whether a container is reachable. Nothing listens on it, so "refused" means reachable."""
_VRRP_GROUP: Final = "224.0.0.18"
_STOP_S: Final = {"dcs_kill": 0, "service_stop": 2}
"""The seconds before a stopping container is killed, by fault.

The time is short because a pooler may wait for its clients to disconnect, and the workload stays connected.
"""


class _ContainerFault(Fault):
    """The base class of faults on containers. A container fault takes its name and parameters from a lab fault.

    A subclass implements ``inject``, ``proof`` and ``undo`` for one host.
    """

    probe_s = 1.0

    def __init__(self, kind: Fault, machines: ContainerMachines) -> None:
        self.name, self.about, self.mechanism = kind.name, kind.about, kind.mechanism
        self.params, self.on, self.lasts, self.scope = kind.params, kind.on, kind.lasts, kind.scope
        self.machines = machines

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record each target's state before the fault, so that the fault's effect can be verified later."""
        before = await asyncio.gather(*(self.observe(host, params) for host in targets))
        details: dict[str, JSON] = {"before": dict(zip(targets, before, strict=True))}
        return Injection(self.name, targets, params, details | {"table": f"outlast-{secrets.token_hex(4)}"})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        await asyncio.gather(*(self.inject(host, injection) for host in injection.targets))

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        effects = await asyncio.gather(*(self.proof(host, injection) for host in injection.targets))
        return on_every_target(effects)

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        await asyncio.gather(*(self.undo(cluster, host, injection) for host in injection.targets))

    async def observe(self, host: str, params: Mapping[str, JSON]) -> JSON:
        """Return a host's state before the fault, which ``proof`` can use to verify that the fault took effect."""
        return await self.machines.state(host)

    async def inject(self, host: str, injection: Injection) -> None:
        raise NotImplementedError

    async def proof(self, host: str, injection: Injection) -> Effect:
        raise NotImplementedError

    async def undo(self, cluster: Cluster, host: str, injection: Injection) -> None:
        raise NotImplementedError

    async def _filter(self, host: str, *batches: Sequence[NetlinkMessage]) -> None:
        await self.machines.call(
            host, "filter_packets", batches=[encode_batch(batch).hex() for batch in batches]
        )


class _SilentContainer(_ContainerFault):
    """Simulates a dead or frozen machine by dropping all of a container's packets and pausing the container.

    A paused container keeps its name and its address, as a dead machine does, and no restart policy revives it. Healing
    a power-off kills the container and starts it again.
    """

    async def inject(self, host: str, injection: Injection) -> None:
        if await self.machines.state(host) == "running":
            await self._filter(host, cable_table(plugged=False))
            await self.machines.control.docker(self.machines.containers[host].name, "pause")

    async def proof(self, host: str, injection: Injection) -> Effect:
        if (state := await self.machines.state(host)) != "paused":
            return Effect(False, f"the container of {host} is {state}")
        for address in self.machines.containers[host].addresses.values():
            if await asyncio.to_thread(remote_agent.knock, address, _ANY_PORT, KNOCK_S, False) != "silent":
                return Effect(False, f"{host} still responds at {address}")
        return Effect(True, f"{host} runs nothing, and does not respond on the network")

    async def undo(self, cluster: Cluster, host: str, injection: Injection) -> None:
        is_paused = await self.machines.state(host) == "paused"
        if is_paused and self.name == "host_power_off":
            await self.machines.boot(host, stop_s=0)
            return
        await self._filter(host, cable_table(plugged=True))
        if is_paused:
            await self.machines.control.docker(self.machines.containers[host].name, "unpause")


class _StoppedContainer(_ContainerFault):
    """Stops a container with its stop signal, or kills a DCS container. It stays down until the fault is healed."""

    async def observe(self, host: str, params: Mapping[str, JSON]) -> JSON:
        """Return when the container started, or "" if it is not running."""
        state = (await self.machines.control.inspect(self.machines.containers[host].name))["State"]
        return str(state["StartedAt"]) if state["Running"] else ""

    async def inject(self, host: str, injection: Injection) -> None:
        await self.machines.stop(host, _STOP_S.get(self.name))

    async def proof(self, host: str, injection: Injection) -> Effect:
        if not of_target(injection, "before", host):
            return Effect(False, f"the container of {host} was not running")
        state = await self.machines.state(host)
        return Effect(state == "exited", f"the container of {host} is {state}")

    async def undo(self, cluster: Cluster, host: str, injection: Injection) -> None:
        """Start the container again, even if it is still shutting down."""
        if await self.observe(host, {}) in ("", of_target(injection, "before", host)):
            await self.machines.boot(host, stop_s=_STOP_S.get(self.name))


class _SignalledProgram(_ContainerFault):
    """Kills or suspends a program in a container.

    If the container exits as a result, it stays down until Docker's restart policy starts it or the fault is healed.
    """

    def _program(self, host: str, params: Mapping[str, JSON]) -> str:
        return program_named(host, str(params["process"]), self.machines.containers[host].programs)

    async def observe(self, host: str, params: Mapping[str, JSON]) -> JSON:
        """Return the PID and the start time of each of the program's processes."""
        running = await self.machines.processes(host, self._program(host, params))
        return [[process.pid, process.started] for process in running]

    async def _signalled(self, host: str, injection: Injection) -> SignalledProcesses:
        program, states = self._program(host, injection.params), {}
        started = dict(cast("list[tuple[int, int]]", of_target(injection, "before", host)))
        for process in await self.machines.processes(host, program):
            # PIDs repeat in a restarted container, so a new process is listed under a PID that cannot exist.
            is_new = started.get(process.pid) != process.started
            states[-process.pid if is_new else process.pid] = "T" if process.is_stopped else "R"
        return SignalledProcesses(program, host, list(started), states, self.name == "process_pause")

    async def inject(self, host: str, injection: Injection) -> None:
        sent = signal.SIGSTOP if self.name == "process_pause" else signal.SIGKILL
        await self.machines.signal(host, self._program(host, injection.params), sent)

    async def proof(self, host: str, injection: Injection) -> Effect:
        return (await self._signalled(host, injection)).effect()

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        return (await self._signalled(injection.targets[0], injection)).end()

    async def undo(self, cluster: Cluster, host: str, injection: Injection) -> None:
        program = self._program(host, injection.params)
        if self.name == "process_pause":
            await self.machines.signal(host, program, signal.SIGCONT)
        elif await self.machines.needs_restart(host, program, cluster):
            await self.machines.boot(host)


class _CrashingProgram(_SignalledProgram):
    """Kills a program repeatedly, until the fault is healed or Outlast exits."""

    async def inject(self, host: str, injection: Injection) -> None:
        async def keep_killing() -> None:
            while True:
                await asyncio.sleep(number(injection.params, "every_s"))
                await self.machines.signal(host, self._program(host, injection.params), signal.SIGKILL)

        await super().inject(host, injection)
        self.machines.killers[host] = asyncio.create_task(keep_killing())

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        (host,) = injection.targets
        killer = self.machines.killers[host]
        return End(Ending.LEAKED, f"the kills on {host} have stopped") if killer.done() else None

    async def undo(self, cluster: Cluster, host: str, injection: Injection) -> None:
        if killer := self.machines.killers.pop(host, None):
            killer.cancel()
        await super().undo(cluster, host, injection)


class _CutContainer(_ContainerFault):
    """Drops the packets between a container and its peers, on all their networks. Direct clients still reach it."""

    def _far_end(self, host: str, params: Mapping[str, JSON]) -> tuple[list[str], tuple[int, ...]]:
        """Return the peers to cut off and the ports to block. No ports means all traffic."""
        containers, facts, kind = self.machines.containers, self.machines.facts, str(params["kind"])
        if kind not in ("isolate", "dcs-only", "replication-only") or params["clients"] != "none":
            raise ConfigError(f"containers cannot be partitioned with kind={kind}")
        servers = {name: container.port for name, container in containers.items() if container.port}
        hosts = Hosts(
            nodes=tuple(servers),
            dcs=tuple(facts["dcs"]),
            others=tuple(containers),
            clients=(),
            dcs_ports=tuple(facts["dcs_ports"]),
            postgres_ports=tuple(sorted(set(servers.values()))),
        )
        hosts = with_whole_dcs(hosts, {name: container.programs for name, container in containers.items()})
        named = hosts.peers(kind) if params["peers"] == "all" else str(params["peers"]).split(",")
        return [name for name in named if name != host], hosts.ports(kind)

    async def observe(self, host: str, params: Mapping[str, JSON]) -> JSON:
        """Return the addresses and ports of the peers that respond."""
        (peers, ports), containers = self._far_end(host, params), self.machines.containers
        places = [
            (address, ports[0] if ports else _ANY_PORT)
            for peer in peers
            for network, address in containers[peer].addresses.items()
            if network in containers[host].addresses
        ]
        reached = await self.machines.call(host, "responding", places=places, timeout_s=scaled(2))
        require_links(host, _addresses(reached))
        return cast("JSON", reached)

    def _tables(self, host: str, injection: Injection) -> dict[str, str]:
        """Return an nftables table name for each address at which the host receives packets."""
        addresses = (*self.machines.containers[host].addresses.values(), _VRRP_GROUP)
        return {address: f"{injection.details['table']}-{at}" for at, address in enumerate(addresses)}

    async def inject(self, host: str, injection: Injection) -> None:
        (peers, ports), tables = self._far_end(host, injection.params), self._tables(host, injection)
        far = [address for peer in peers for address in self.machines.containers[peer].addresses.values()]
        own, others = tuple(tables), (*far, _VRRP_GROUP)
        rules = [Rule(own, others, ports=ports), Rule(others, own, ports=ports)]
        await self._filter(host, *(cut_table(name, rules, address) for address, name in tables.items()))

    async def proof(self, host: str, injection: Injection) -> Effect:
        places = of_target(injection, "before", host)
        reached = await self.machines.call(host, "responding", places=places, timeout_s=scaled(KNOCK_S))
        return cut_effect(host, self._far_end(host, injection.params)[0], _addresses(reached))

    async def undo(self, cluster: Cluster, host: str, injection: Injection) -> None:
        names = self._tables(host, injection).values()
        await self._filter(host, *(remove_table(nft.FAMILY_IPV4, name) for name in names))


def _addresses(places: list[object]) -> list[str]:
    return [address for address, _port in cast("list[tuple[str, int]]", places)]


CONTAINER_FAULTS: Final[Mapping[str, type[_ContainerFault]]] = {
    **dict.fromkeys(("host_power_off", "host_frozen"), _SilentContainer),
    **dict.fromkeys(("host_shutdown", "service_stop", "stop_all_start_all", "dcs_kill"), _StoppedContainer),
    **dict.fromkeys(("process_kill", "process_pause"), _SignalledProgram),
    "crash_loop": _CrashingProgram,
    "net_partition": _CutContainer,
}
