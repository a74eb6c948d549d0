"""The life cycle of an injected fault: resolve its targets, record it, verify its effect, probe it, and heal it.

Every injection is written to the journal in the lab's directory before it is made, and is recorded before its
effect is known. Failures to inject or heal are recorded too. The caller decides when to inject and heal. The caller
is a drill's timeline, a test, a suite's check or a command.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from outlast._internal.base.clock import now_ns, seconds_between, seconds_until
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, OutlastError, StalledError
from outlast._internal.base.timeout_scaling import scaled, scaled_deadline_ns
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, Mechanism
from outlast._internal.drill.faults.fast_forward import skip_detection
from outlast._internal.drill.faults.targets import aimed_params, resolve
from outlast._internal.drill.run.fault_watch import ends, explained, interruption
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.hooks import HoldsClients
from outlast._internal.lab.interfaces.safety import adapted
from outlast._internal.lab.interfaces.supervisor import supervised_task
from outlast._internal.results.history.fast_forward import FAST_FORWARD, DetectionSkip
from outlast._internal.results.history.history import (
    MISSED_CLIENTS,
    POWER_LOSS,
    SILENCING_FAULTS,
    Ending,
    FaultRecord,
)

POLL_S: Final = 0.1
HEAL_TIMEOUT_S: Final = 60.0
EFFECT_TIMEOUT_S: Final = 2.0
"""How long a fault may need to take effect. For example, a process is still listed briefly after SIGKILL."""
PROOF_GRACE_S: Final = 4.0
"""How long to wait at the end of a run for a fault's effect to be verified, in seconds.

This allows for one probe, which may log in to every server.
"""
OPERATION_GRACE_S: Final = 30.0
"""How long to wait at the end of a run for the cluster manager to finish an operation, in seconds."""

NOT_LOOKED_FOR: Final = "the run ended before the fault's effect was probed"
INJECTING: Final = "the run ended before the fault was fully injected"
STILL_RUNNING: Final = "the command was still running when the run ended; raise the drill's duration"

_POWERS_ON: Final = frozenset(
    {Mechanism.SIGNAL, Mechanism.AGENT, Mechanism.POWER, Mechanism.CABLE, Mechanism.DISK, Mechanism.CGROUP}
)
"""The fault mechanisms for which healing may power the target host on and start its programs."""
OPERATIONS: Final = frozenset({"switchover", "failover", "restart", "reseed", "rolling_update"})


@dataclass(slots=True)
class OpenInjection:
    """An injection that has not been healed yet.

    Attributes:
        place: The index of its record in ``Injections.records``. After the fault is healed, the index stays valid
            until the next ``Injections.begin``.
    """

    fault: Fault
    entry: journal.Entry
    place: int
    healing: asyncio.Task[None] | None = None
    watch: asyncio.Task[None] | None = None
    skipping: asyncio.Task[None] | None = None
    is_due: bool = False
    """Whether healing has been requested."""

    @property
    def injection(self) -> Injection:
        return self.entry.injection


class Injections:
    """The injections into one cluster.

    Args:
        start_ns: The monotonic time that progress messages count from.
        say: Receives progress messages.
        probes: Whether to probe each fault until it is healed, to record when and why it actually ended.

    Attributes:
        records: One record for each injection, in order.
    """

    def __init__(
        self,
        cluster: Cluster,
        start_ns: int = 0,
        say: Callable[[str], None] = lambda _text: None,
        *,
        probes: bool = True,
    ) -> None:
        self._probes = probes
        self._cluster = cluster
        self._say = say
        self._open: list[OpenInjection] = []
        self._proofs: set[asyncio.Task[None]] = set()
        self._operations: set[asyncio.Future[None]] = set()
        self._is_out_of_patience = False
        self.start_ns = start_ns
        self.records: list[FaultRecord] = []
        self.program_route = ""
        """How the user's own program reaches the primary, or "" if there is no such program."""
        self.late_s = 0.0
        """The longest delay of an injection beyond its planned time, in seconds.

        Injections that had to wait for their target to exist, such as a new primary, do not count.
        """

    def begin(self, start_ns: int) -> None:
        """Set the start time, and keep only the records of injections that have not been healed."""
        self.start_ns = start_ns
        kept = [self.records[opened.place] for opened in self._open]
        for place, opened in enumerate(self._open):
            opened.place = place
        self.records = kept

    async def inject(
        self,
        kind: Fault,
        on: str | tuple[str, ...],
        params: Mapping[str, JSON],
        rng: random.Random,
        *,
        planned_ns: int = 0,
        deadline: int = 0,
    ) -> OpenInjection:
        """Inject a fault, and return after its effect has been probed. Its record shows whether it took effect.

        Args:
            on: A target such as ``primary``, which is resolved to hosts now, or the names of hosts.
            planned_ns: The monotonic time at which to inject. The default is now.
            deadline: The monotonic time in ns until which to wait for the target to exist. The default is not
                to wait.

        Raises:
            OutlastError: The target could not be resolved or the injection failed. The failure is recorded
                too.
        """
        kind, started = adapted(kind, self._cluster), now_ns()
        planned_ns, aim = planned_ns or started, (on,) if isinstance(on, str) else on
        record = FaultRecord(kind.name, aim, planned_ns, started, started, None, False, "", params)
        opened: OpenInjection | None = None

        def begins(entry: journal.Entry) -> None:
            nonlocal opened
            opened = self._begin_record(kind, entry, record)

        try:
            targets, had_to_wait = aim, False
            if isinstance(on, str):
                record = replace(record, params=aimed_params(on, params, self._cluster))
                targets, had_to_wait = await self._targets(on, rng, deadline)
            await asyncio.sleep(seconds_until(planned_ns))
            if not had_to_wait:
                self.late_s = max(self.late_s, seconds_between(planned_ns, now_ns()))
            with self._awaited_at_the_end(kind):
                async with self._holding_a_client(kind, targets) as is_met:
                    await journal.inject(kind, self._cluster, targets, record.params, rng, begins)
        except OutlastError as error:
            self._record_failure(opened, record, error)
            self._keep_unhealed(opened)
            self._say(f"{kind.name} on {', '.join(aim)}: {error.message}")
            raise
        except asyncio.CancelledError:
            if opened is not None:
                self._record_cut_off(opened)
            else:
                self._say(f"{kind.name} on {', '.join(aim)} was not injected: the workload ended first")
            self._keep_unhealed(opened)
            raise
        assert opened is not None
        self._open.append(opened)
        if not is_met:
            self._update(opened, details={**self.record(opened).details, MISSED_CLIENTS: True})
        # The effect stays unknown until a probe finishes, and the end of the run may cancel that probe.
        self._update(opened, at_ns=now_ns(), evidence=NOT_LOOKED_FOR)
        self._say(f"injected {kind.name} on {', '.join(opened.injection.targets)}")
        proof = asyncio.create_task(self._prove(opened))
        self._proofs.add(proof)
        proof.add_done_callback(self._proofs.discard)
        await proof
        return opened

    @contextlib.asynccontextmanager
    async def _holding_a_client(self, kind: Fault, targets: tuple[str, ...]) -> AsyncIterator[bool]:
        """Let a fault that silences servers meet a connection of the user's program. Give False if it may not."""
        cluster, is_met = self._cluster, True
        async with contextlib.AsyncExitStack() as holds:
            if self.program_route and kind.name in SILENCING_FAULTS and isinstance(cluster, HoldsClients):
                for node in cluster.spec.nodes:
                    if node.name in targets:
                        hold = cluster.holding_a_client(node.name, self.program_route)
                        is_met &= await holds.enter_async_context(hold)
            yield is_met

    def record(self, opened: OpenInjection) -> FaultRecord:
        """Return the current record of an injection."""
        return self.records[opened.place]

    def require_healed(self) -> None:
        """Raise NotHealedError if an injection has not been healed."""
        if left := [self.record(opened) for opened in self._open]:
            raise journal.NotHealedError(
                "; ".join(
                    f"{record.fault} on {', '.join(record.targets)}: {record.evidence}" for record in left
                ),
                hint=f"run 'outlast heal --lab {self._cluster.lab.name}'",
            )

    async def fast_forward(self, opened: OpenInjection) -> list[DetectionSkip]:
        """Skip the time that the cluster needs to detect the powered-off nodes, and record what was skipped.

        Nothing is skipped unless the fault is verified to have taken effect and is not due to be healed.
        """
        if self.records[opened.place].effective is not True or opened.is_due:
            return []

        async def skip() -> None:
            skips.extend(await skip_detection(self._cluster, opened.fault, opened.injection.targets))
            if skips:
                noted: JSON = [skip.to_document() for skip in skips]
                self._update(opened, details={**self.records[opened.place].details, FAST_FORWARD: noted})
                self._say("; ".join(map(str, skips)))

        skips: list[DetectionSkip] = []
        # Shield the task from cancellation. If the detection time were skipped (for example by revoking a DCS
        # lease) without being recorded, the artificially short downtime would be checked as if it were real.
        opened.skipping = asyncio.create_task(skip())
        await asyncio.shield(opened.skipping)
        return skips

    async def finish_proofs(self) -> None:
        """Wait a limited time for pending operations, such as a switchover, and for pending probes of fault effects.

        If the end of the run cancelled an operation or a probe, the run would be invalid.
        """
        if self._operations:
            await asyncio.wait(self._operations, timeout=scaled(OPERATION_GRACE_S))
            self._is_out_of_patience = True
        if self._proofs:
            await asyncio.wait(self._proofs, timeout=scaled(PROOF_GRACE_S))

    async def try_heal(self, opened: OpenInjection) -> bool:
        """Try to heal an injection. Return False if the healing must wait for a server or a host to come back.

        A host that another fault keeps powered off stays off. The other targets are healed now.
        """
        opened.is_due = True
        off = self._kept_off(opened) if opened.healing is None else set()
        if not off:
            return await self._attempt(opened, may_wait=True)
        if others := tuple(target for target in opened.injection.targets if target not in off):
            self._stop_watching(opened)
            # Ignore errors here. All targets are healed again later, and that attempt reports any error.
            with contextlib.suppress(OutlastError, OSError):
                await journal.heal(opened.fault, self._cluster, replace(opened.injection, targets=others))
        return False

    async def heal(self, opened: OpenInjection) -> None:
        """Heal an injection, waiting for a server if the healing needs one. Repeated calls heal it only once."""
        opened.is_due = True
        deadline = scaled_deadline_ns(journal.SERVER_TIMEOUT_S)
        while True:
            if await self._attempt(opened, may_wait=now_ns() < deadline):
                return
            await asyncio.sleep(journal.RETRY_S)

    async def heal_all(self) -> None:
        """Heal every remaining injection, newest first.

        If an injection cannot be healed because its server is unavailable, it is retried after the others.
        """
        due = list(reversed(self._open))
        for opened in due:
            opened.is_due = True
            self._stop_watching(opened)
        waiting = [opened for opened in due if not await self._attempt(opened, may_wait=True)]
        await asyncio.gather(*map(self._heal_last, waiting))

    async def _heal_last(self, opened: OpenInjection) -> None:
        """Heal a fault whose server was unavailable during the first pass of ``heal_all``."""
        await self.heal(opened)

    def _update(self, opened: OpenInjection, **changes: Any) -> FaultRecord:
        record = self.records[opened.place] = replace(self.records[opened.place], **changes)
        return record

    def _begin_record(self, kind: Fault, entry: journal.Entry, planned: FaultRecord) -> OpenInjection:
        """Record a fault when its injection starts, because a reboot or a switchover can take a long time."""
        now, injection = now_ns(), entry.injection
        record = replace(
            planned, targets=injection.targets, started_ns=now, at_ns=now, details=injection.details
        )
        evidence = STILL_RUNNING if record.fault == "command" else INJECTING
        self.records.append(replace(record, effective=None, evidence=evidence))
        return OpenInjection(kind, entry, len(self.records) - 1)

    @contextlib.contextmanager
    def _awaited_at_the_end(self, kind: Fault) -> Iterator[None]:
        done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        if _is_operation(kind):
            self._operations.add(done)
        try:
            yield
        finally:
            self._operations.discard(done)
            done.set_result(None)

    def _record_failure(
        self, opened: OpenInjection | None, planned: FaultRecord, error: OutlastError
    ) -> None:
        """Record an injection that raised an error.

        Args:
            opened: The injection, or None if the error came before the injection started.
        """
        # A failed injection is rolled back, so record it as healed, unless the rollback failed too.
        changes: dict[str, Any] = {
            "effective": False,
            "healed_ns": now_ns(),
            "evidence": f"not injected: {error.message}",
        }
        if isinstance(error, journal.NotHealedError):
            changes = {"effective": None, "evidence": f"NOT HEALED: {error.message}"}
        if opened is None:
            self.records.append(replace(planned, **changes))
        elif isinstance(error, StalledError) and self._is_undisturbed_command(opened):
            changes |= {"effective": True, "evidence": "the command ran, and failed"}
            self._update(
                opened, **changes, ending=Ending.FAILED, ending_evidence=" ".join(error.message.split())
            )
        elif not (isinstance(error, StalledError) and self._record_hang(opened, error.message)):
            self._update(opened, **changes)

    def _is_undisturbed_command(self, opened: OpenInjection) -> bool:
        """Return whether an injection runs the user's command, and no other step has hit its hosts meanwhile."""
        record = self.record(opened)
        return record.fault == "command" and not interruption(record, record.targets, self.records)

    def _keep_unhealed(self, opened: OpenInjection | None) -> None:
        """Remember an interrupted injection that could not be rolled back, so that its healing is retried later."""
        if opened is not None and opened.entry.path.exists() and opened not in self._open:
            self._open.append(opened)

    def _record_cut_off(self, opened: OpenInjection) -> None:
        """Record that an injection was cancelled by the end of the run.

        Unless it hung, it counts as healed if its entry has been removed from the lab's journal of active faults.
        """
        if not (self._is_out_of_patience and self._record_hang(opened, "the run ended first")):
            self._update(opened, effective=False, healed_ns=None if opened.entry.path.exists() else now_ns())

    def _record_hang(self, opened: OpenInjection, reason: str) -> bool:
        """Record that the cluster manager did not finish an operation, such as a switchover, and return True.

        Return False without recording anything if the fault is not a manager operation, or if a later step
        affected its targets or the node that it was asked to promote.
        """
        record = self.records[opened.place]
        later = [other for other in self.records if other.started_ns >= record.started_ns]
        candidate = record.params.get("to")
        involved = (*record.targets, candidate) if isinstance(candidate, str) else record.targets
        if not _is_operation(opened.fault) or interruption(record, involved, later):
            return False
        evidence = f"not finished after {seconds_between(record.started_ns, now_ns()):.1f} s: {reason}"
        self._update(
            opened,
            at_ns=now_ns(),
            effective=True,
            evidence="the cluster manager accepted the request",
            ending=Ending.HUNG,
            ending_evidence=evidence,
        )
        self._open.append(opened)
        self._start_watching(opened, opened.injection)
        return True

    async def _targets(self, on: str, rng: random.Random, deadline: int) -> tuple[tuple[str, ...], bool]:
        """Resolve the targets, and return (hosts, had_to_wait).

        A target may not exist for a while. For example, there is no primary during a failover.
        """
        had_to_wait = False
        while True:
            try:
                return await resolve(on, self._cluster, rng), had_to_wait
            except ClusterError:
                if now_ns() > deadline:
                    raise
            had_to_wait = True
            await asyncio.sleep(POLL_S)

    async def _prove(self, opened: OpenInjection, *, once: bool = False) -> None:
        is_stop = opened.fault.name == "process_stop"
        deadline = scaled_deadline_ns(OPERATION_GRACE_S if is_stop and not self._probes else EFFECT_TIMEOUT_S)
        while True:
            try:
                effect = await opened.fault.effective(self._cluster, opened.injection)
            except (OutlastError, OSError) as error:
                effect = Effect(None, f"cannot probe the fault's effect: {str(error) or 'no response'}")
            # Update the record after each probe, because the run may end before the fault takes effect.
            details = {**self.record(opened).details, **opened.injection.details, **effect.measured}
            record = self._update(opened, effective=effect.bit, evidence=effect.words, details=details)
            if effect.bit or once or now_ns() > deadline:
                break
            await asyncio.sleep(POLL_S / 10)
        if effect.bit is False and is_stop and self._probes and not opened.is_due:
            opened.watch = supervised_task(f"probe of {opened.fault.name}", self._await_shutdown(opened))
        elif effect.bit is False:
            self._say(f"{opened.injection.fault} did not take effect: {effect.words}")
        elif effect.bit and _is_operation(opened.fault):
            self._update(opened, ended_ns=record.at_ns, ending=Ending.COMPLETED)
        elif effect.bit and not opened.is_due:
            self._start_watching(opened, replace(opened.injection, details=details))

    async def _await_shutdown(self, opened: OpenInjection) -> None:
        """Probe the effect of ``process_stop`` again, because a clean shutdown can be slow.

        ``_prove`` schedules this repeatedly, until the process has stopped, the fault is healed, or a later
        fault affects one of the same hosts.
        """
        await asyncio.sleep(opened.fault.probe_s)
        if not any(
            set(later.targets) & set(opened.injection.targets) for later in self.records[opened.place + 1 :]
        ):
            await self._prove(opened, once=True)

    def _start_watching(self, opened: OpenInjection, injection: Injection) -> None:
        if self._probes:
            opened.watch = supervised_task(f"probe of {opened.fault.name}", self._watch(opened, injection))

    async def _watch(self, opened: OpenInjection, injection: Injection) -> None:
        """Probe a fault, and record when it ends.

        The fault ends when it has ended on all targets, or as soon as it ends early (``LEAKED``) on one target.
        """
        seen: list[End] = []
        async with contextlib.aclosing(ends(opened.fault, self._cluster, injection)) as ending:
            async for target, end in ending:
                seen.append(
                    await explained(
                        opened.fault, self._cluster, self.record(opened), self.records, target, end
                    )
                )
                if self.records[opened.place].ending != Ending.HUNG:
                    evidence = dict.fromkeys(end.evidence for end in seen if end.evidence)
                    self._update(opened, ending_evidence="; ".join(evidence))
                if seen[-1].ending is Ending.LEAKED:
                    seen = seen[-1:]
                    break
        if not seen:
            return
        last = max(seen, key=lambda end: end.at_ns or 0)
        record = self._update(
            opened, ended_ns=last.at_ns, ending=self.records[opened.place].ending or last.ending
        )
        if last.ending is not Ending.COMPLETED:
            held_s = seconds_between(record.started_ns, last.at_ns or now_ns())
            self._say(f"{record.fault} lasted only {held_s:.1f} s: {record.ending_evidence}")

    def _stop_watching(self, opened: OpenInjection) -> None:
        if opened.watch is not None:
            opened.watch.cancel()

    def _kept_off(self, opened: OpenInjection) -> set[str]:
        """Return the targets that healing ``opened`` would power on, but that another active fault keeps off."""
        if opened.fault.mechanism not in _POWERS_ON or not opened.fault.heal_powers_on:
            return set()
        return {
            target
            for other in self._open
            if not other.is_due
            and other.fault.lasts
            and (other.fault.mechanism is Mechanism.POWER or other.fault.name == POWER_LOSS)
            for target in other.injection.targets
            if target in opened.injection.targets
        }

    async def _attempt(self, opened: OpenInjection, *, may_wait: bool) -> bool:
        """Make one attempt to heal, which continues even if the caller is cancelled.

        Return False if the healing has to wait for a server. True does not imply success: a failure is noted
        in the record.
        """
        if opened.healing is None:
            opened.healing = asyncio.create_task(self._heal_now(opened, may_wait=may_wait))
        await asyncio.shield(opened.healing)
        return opened.healing is not None

    async def _heal_now(self, opened: OpenInjection, *, may_wait: bool) -> None:
        self._stop_watching(opened)
        if opened.skipping is not None:
            await asyncio.wait([opened.skipping])
        record = self._update(opened, healing_ns=now_ns())
        if record.ending == Ending.HUNG and record.ended_ns is None:
            self._update(
                opened, ending_evidence=f"{record.ending_evidence}; still unfinished when the workload ended"
            )
        try:
            async with asyncio.timeout(scaled(HEAL_TIMEOUT_S) + opened.fault.heal_wait_s):
                await journal.heal(opened.fault, self._cluster, opened.injection)
        except (OutlastError, OSError, TimeoutError) as error:
            if may_wait and journal.is_server_away(error):
                opened.healing = None
                return
            self._update(opened, evidence=f"{self.records[opened.place].evidence}; NOT HEALED: {error}")
            self._say(f"{opened.injection.fault} could not be healed: {error}")
            return
        if not record.ending and (end := opened.fault.end_found_by_healing(opened.injection)):
            self._update(opened, ending=end.ending, ending_evidence=end.evidence, ended_ns=end.at_ns)
        healed = now_ns()
        record = self._update(opened, healed_ns=healed)
        opened.entry.remove()
        self._open.remove(opened)
        if record.ending not in (Ending.COMPLETED, Ending.HUNG):
            at_s = seconds_between(self.start_ns, healed)
            self._say(f"{record.fault} on {', '.join(record.targets)} healed at {at_s:.1f} s")


def _is_operation(kind: Fault) -> bool:
    """Return whether the fault is a request to the cluster manager, which may accept it and then hang."""
    return kind.name in OPERATIONS
