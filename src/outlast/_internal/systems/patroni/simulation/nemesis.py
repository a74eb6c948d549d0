"""Injects and heals a drill's faults in simulated time, as ``drill.run.nemesis`` does on a real cluster."""

from __future__ import annotations

import functools
import random
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.config.drill import DrillSpec
from outlast._internal.base.errors import ConfigError, HostError, OutlastError
from outlast._internal.drill.faults.targets import aimed_params
from outlast._internal.drill.run.injections import OPERATION_GRACE_S, OPERATIONS
from outlast._internal.drill.run.nemesis import FAILOVER_GRACE_S
from outlast._internal.drill.run.plan import PlannedInjection, step_rng
from outlast._internal.drill.run.unaided import is_repeat_of
from outlast._internal.systems.patroni.settings import outage_model
from outlast._internal.systems.patroni.simulation.cluster import VirtualCluster
from outlast._internal.systems.patroni.simulation.faults import AimedFault, Heal
from outlast._internal.systems.patroni.simulation.model.scheduler import Signal, VirtualProcess

_POLL_S: Final = 0.5


@dataclass(slots=True, eq=False)
class _OpenFault:
    step: PlannedInjection
    targets: tuple[str, ...]
    undo: Heal
    is_due: bool = False


class VirtualNemesis:
    """Injects and heals the faults of one drill.

    Attributes:
        first_fault_at: When the first step began, or None.
        ineffective: A message for each step that a real run would record as not having taken effect.
    """

    def __init__(
        self, cluster: VirtualCluster, drill: DrillSpec, plan: Sequence[PlannedInjection], seed: int
    ) -> None:
        self._cluster = cluster
        self._world = cluster.world
        self._clock = cluster.context.clock
        self._drill = drill
        self._plan = plan
        self._seed = seed
        self._process = VirtualProcess(self._clock, "")
        self._progress = Signal(self._clock)
        self._promised_s = outage_model(cluster.spec).outage_s
        self._start = self._clock.now
        self._end = self._start + drill.duration_s
        self._open: list[_OpenFault] = []
        self._unfinished = len(plan)
        self._awaited = 0
        self._aiming: list[PlannedInjection] = []
        self.first_fault_at: float | None = None
        self.ineffective: list[str] = []

    def run(self) -> None:
        """Run the timeline until the workload ends, and heal every fault except those with ``heal: never``."""
        clock = self._clock
        for place, step in enumerate(self._plan):
            clock.spawn(self._process, functools.partial(self._step, step, place), step.at_s)
        self._progress.until(lambda: not self._unfinished, self._end - clock.now)
        if not self._unfinished and all(fault.step.heal == "never" for fault in self._open):
            is_settled = self.settle(self._end - clock.now)
            if is_settled and self._drill.until == "recovered":
                return
        clock.sleep(max(0.0, self._end - clock.now))
        self._progress.until(lambda: not self._awaited, max(OPERATION_GRACE_S, self._promised_s))
        due = [fault for fault in reversed(self._open) if fault.step.heal != "never" and not fault.is_due]
        for fault in due:
            fault.is_due = True
        for fault in due:
            self._heal(fault)

    def settle(self, timeout_s: float) -> bool:
        """Wait until ``VirtualCluster.is_settled`` is true. Return False on a timeout."""
        deadline = self._clock.now + timeout_s
        while not self._cluster.is_settled():
            if self._clock.now >= deadline:
                return False
            self._clock.sleep(min(_POLL_S, deadline - self._clock.now + 1e-6))
        return True

    def _step(self, step: PlannedInjection, place: int) -> None:
        clock = self._clock
        fault = self._inject(step, step_rng(self._seed, place))
        if fault is not None and step.heal not in ("end", "never"):
            if step.heal == "after_failover":
                self._wait_for_failover(fault.targets)
            else:
                clock.sleep(float(step.heal))
            if clock.now < self._end:
                fault.is_due = True
                self._heal(fault)
        self._unfinished -= 1
        self._progress.notify()

    def _inject(self, step: PlannedInjection, rng: random.Random) -> _OpenFault | None:
        world, is_operation = self._world, step.fault in OPERATIONS
        self._awaited += 1
        try:
            targets = self._aim(step, rng)
            aimed = AimedFault(
                self._cluster, targets, aimed_params(step.on, step.params, self._cluster.as_real), rng
            )
            self.first_fault_at = self.first_fault_at or self._clock.now
            world.note(", ".join(targets), _describe(step))
            world.advance()
            undo = getattr(aimed, step.fault)()
        # ConfigError is possible, because a partition may have nothing to cut once roles have changed.
        except (
            HostError,
            ConfigError,
        ) as error:
            self._record_failure(step, error)
            return None
        finally:
            self._awaited -= 1
            self._progress.notify()
        if is_operation:
            return None
        self._open.append(_OpenFault(step, targets, undo))
        world.faults += 1
        world.refresh()
        return self._open[-1]

    def _aim(self, step: PlannedInjection, rng: random.Random) -> tuple[str, ...]:
        """Wait until the step's target, such as ``primary``, matches some hosts, and return them.

        If an earlier repetition of the same step is still waiting for a target, that repetition goes first.
        """
        deadline = min(self._end, self._clock.now + self._promised_s + FAILOVER_GRACE_S)
        while any(is_repeat_of(step, earlier) for earlier in self._aiming):
            self._progress.until(lambda: not any(is_repeat_of(step, earlier) for earlier in self._aiming))
        self._aiming.append(step)
        try:
            while not (targets := self._cluster.targets(step.on, rng)):
                if self._clock.now > deadline:
                    raise HostError(f"no node currently matches the target {step.on}")
                self._cluster.context.spend(_POLL_S / 2)
        finally:
            self._aiming.remove(step)
            self._progress.notify()
        if self._clock.now > self._end:
            raise HostError(f"no node matched the target {step.on} before the workload ended")
        return targets

    def _wait_for_failover(self, old: tuple[str, ...]) -> None:
        def has_failed_over() -> bool:
            primary = self._world.primary()
            return primary is not None and primary.name not in old

        left_s = min(self._end - self._clock.now, self._promised_s + FAILOVER_GRACE_S)
        self._awaited += 1
        self._world.changes.until(has_failed_over, max(self._promised_s, left_s))
        self._cluster.context.spend(_POLL_S)
        self._awaited -= 1

    def _heal(self, fault: _OpenFault) -> None:
        """Undo a fault, and restart those of its targets that should run again."""
        cluster, world = self._cluster, self._world
        world.advance()
        try:
            fault.undo()
        except HostError as error:
            self._record_failure(fault.step, error)
        self._open.remove(fault)
        world.faults -= 1
        world.note(", ".join(fault.targets), f"{fault.step.fault} healed")
        kept_off = {
            host
            for other in self._open
            if other.step.fault == "host_power_off" and not other.is_due
            for host in other.targets
        }
        may_start = self._drill.operator.get("start", True)
        if fault.step.fault != "net_partition":
            for host in fault.targets:
                if host not in kept_off and (may_start or host in cluster.powered_off):
                    cluster.bring_back(host)
        world.refresh()

    def _record_failure(self, step: PlannedInjection, error: OutlastError) -> None:
        self.ineffective.append(f"{step.fault} on {step.on} at {step.at_s:g} s: {error.message}")
        self._world.note(step.on, f"{step.fault} did not take effect: {error.message}")


def _describe(step: PlannedInjection) -> str:
    stated = [f"{name} {value}" for name, value in step.params.items() if value not in (None, "none", "all")]
    return f"{step.fault} ({', '.join(stated)})" if stated else step.fault
