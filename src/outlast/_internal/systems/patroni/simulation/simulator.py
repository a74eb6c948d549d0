"""The ``Simulator`` for Patroni: runs a drill on a simulated cluster, and measures its downtime and data loss."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.drill import DrillSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.gc_pause import pause_gc
from outlast._internal.drill.faults.network.net_partition import NetPartition
from outlast._internal.drill.faults.targets import aimed_params
from outlast._internal.drill.run.plan import PlannedInjection, step_rng
from outlast._internal.lab.interfaces.simulation import SimulatedRun, SimulationError, Simulator
from outlast._internal.results.history.assessment import TimelineEvent
from outlast._internal.systems.patroni import settings
from outlast._internal.systems.patroni.features import features_used, require
from outlast._internal.systems.patroni.section import PATRONI
from outlast._internal.systems.patroni.simulation import inputs, limits, measurements
from outlast._internal.systems.patroni.simulation.adapter.context import Context
from outlast._internal.systems.patroni.simulation.adapter.loading import load_patroni
from outlast._internal.systems.patroni.simulation.cluster import VirtualCluster
from outlast._internal.systems.patroni.simulation.model.clients import VirtualWorker
from outlast._internal.systems.patroni.simulation.nemesis import VirtualNemesis

_ADOPTION_S: Final = 0.6
"""The seconds that each simulated Patroni needs to take over its running server and finish its first HA cycle."""


def obstacle(spec: ClusterSpec) -> str | None:
    """Return why a cluster cannot be simulated, or None."""
    try:
        inputs.patroni_source(spec)
        require(spec, *features_used(spec))
    except UnavailableError as error:
        return error.message
    return limits.obstacle(spec) or settings.illegal_timing(spec) or settings.illegal_tags(spec) or None


@contextlib.contextmanager
def simulator(spec: ClusterSpec) -> Iterator[Simulator]:
    """Yield a simulator for a cluster. Raises UnavailableError or SimulationError."""
    if reason := obstacle(spec):
        raise UnavailableError(reason)
    yield PatroniSimulator(spec)


class PatroniSimulator:
    """Simulates drills on a Patroni cluster, one at a time, in the caller's thread."""

    not_modelled = limits.NOT_MODELLED

    def __init__(self, spec: ClusterSpec, *, skips_idle_rounds: bool = True) -> None:
        package, release = inputs.patroni_source(spec)
        self.version = f"Patroni {release}"
        self.faults = limits.usual_faults(spec)
        self.warnings = limits.warnings(spec)
        self._spec = spec
        self._loop_wait_s = settings.timing(spec).loop_wait
        self._context = Context(
            {member.address: member.name for member in (*spec.nodes, *spec.dcs)},
            # Idle HA cycles cannot be skipped if maximum_lag_on_syncnode is set, because a change of WAL positions
            # alone can then change what a cycle decides.
            skips_idle_rounds=skips_idle_rounds and "maximum_lag_on_syncnode" not in PATRONI.of(spec),
        )
        dynamic = settings.dynamic_document(spec, settings.timing(spec))
        try:
            create = load_patroni(
                package,
                self._context,
                dynamic,
                can_rewind=inputs.can_rewind(spec),
                has_watchdog=spec.watchdog,
            )
        except (ImportError, AttributeError, SyntaxError) as error:
            raise UnavailableError(f"the simulation cannot load {self.version}: {error}") from error
        self._patronis = {
            node.name: functools.partial(create, inputs.node_config(spec, node)) for node in spec.nodes
        }
        self._model = inputs.first_model(spec)
        self._settle_once()

    def run(self, drill: DrillSpec, seed: int, *, log: bool = False) -> SimulatedRun:
        """Run a drill. Raises ConfigError if part of it is not modelled, and SimulationError if the run breaks."""
        plan, workers = limits.checked_plan(drill, self._spec), limits.workers(drill, self._spec)
        cluster, clock = self._start(seed, log=log), self._context.clock
        _check_partitions(cluster, plan)
        world, results = cluster.world, []

        def script() -> None:
            clock.sleep(_ADOPTION_S + clock.rng.random() * self._loop_wait_s)
            start = clock.now
            world.workers = [
                VirtualWorker(world, world.replication, worker, world.acked) for worker in workers
            ]
            nemesis = VirtualNemesis(cluster, drill, plan, seed)
            nemesis.run()
            world.advance()
            end, world.workers = clock.now, []
            nemesis.settle(drill.recovery_s)
            world.refresh()
            results.append(_measure(cluster, nemesis, start, end))

        with pause_gc():
            clock.run(script)
        return results[0]

    def _start(self, seed: int, *, log: bool) -> VirtualCluster:
        context = self._context
        context.clock.reset(seed)
        context.log = [] if log else None
        cluster = VirtualCluster(self._spec, context, self._model, self._patronis)
        for daemon in cluster.daemons.values():
            daemon.start(context.clock.jitter(0.05))
        return cluster

    def _settle_once(self) -> None:
        """Run without faults until Patroni has set up replication. Every run starts from the resulting state."""
        cluster, clock = self._start(0, log=False), self._context.clock
        world = cluster.world

        def script() -> None:
            clock.sleep(10 + 6 * self._loop_wait_s)
            primary = world.primary()
            lacks_sync = (
                self._spec.sync != "off"
                and world.key("sync") is None
                and "synchronous_mode" not in PATRONI.of(self._spec)
            )
            if (
                lacks_sync
                or not cluster.is_settled()
                or primary is None
                or primary.name != self._model.primary
            ):
                happened = "; ".join(f"{node}: {text}" for _, node, text in world.events[-5:])
                raise SimulationError(
                    f"the simulated cluster did not become healthy, even without faults ({happened})"
                )
            self._model = replace(
                self._model,
                keys={key: stored["value"] for key, stored in world.etcd.keys.items()},
                servers={name: server.settings for name, server in world.servers.items()},
            )

        clock.run(script)


def _check_partitions(cluster: VirtualCluster, plan: Sequence[PlannedInjection]) -> None:
    """Raise ConfigError for invalid partition parameters before the run starts.

    During the run, such an error would only be recorded as a fault that did not take effect.
    """
    for step in plan:
        if step.fault == "net_partition":
            targets = cluster.targets(step.on, step_rng(0, 0)) or (cluster.spec.primary().name,)
            NetPartition().check_hosts(
                cluster.as_real, targets, aimed_params(step.on, step.params, cluster.as_real)
            )


def _measure(cluster: VirtualCluster, nemesis: VirtualNemesis, start: float, end: float) -> SimulatedRun:
    world, primary = cluster.world, cluster.world.primary()
    acked = sum(writes.size for writes in world.acked)
    survivors = measurements.surviving(world.acked, primary)

    def since_start(lines: Sequence[tuple[float, str, str]]) -> tuple[TimelineEvent, ...]:
        return tuple(
            TimelineEvent(round(at - start, 3), node, text) for at, node, text in lines if at >= start
        )

    return SimulatedRun(
        acked=acked,
        acked_lost=acked - sum(survivors),
        two_writers_s=round(measurements.two_writers_s(world.acked), 3),
        outage_s=round(
            measurements.outage_s(world.acked, survivors, nemesis.first_fault_at or start, end), 3
        ),
        leader_changes=len(world.leaders) - 1,
        has_primary=sum(server.is_primary for server in world.servers.values()) == 1,
        not_rejoined=cluster.strays() if primary else (),
        leaderless_s=round(world.leaderless_s, 3),
        events=since_start(world.events),
        log=since_start(cluster.context.log or ()),
        ineffective=tuple(nemesis.ineffective),
    )
