"""Decides which standby succeeds the primary, by holding the others back. The successor itself gets no help."""

from __future__ import annotations

import asyncio
import contextlib
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.drill.run.injections import OpenInjection
from outlast._internal.drill.run.tour.endings import StepEndedError, StepHinderedError
from outlast._internal.drill.run.tour.proofs import StepProofs
from outlast._internal.lab.interfaces.hooks import RecordsSyncStandbys
from outlast._internal.results.history.duties import TAKES_OVER

_ARRIVAL_S: Final = 3.0
_DETACH_S: Final = 0.5
_SENDER_TIMEOUT_S: Final = 60.0
"""The default wal_sender_timeout. On a user's cluster, Outlast may lack the right to end a connection sooner."""
_AWAITED: Final = ("sync", "quorum")


@dataclass(frozen=True, slots=True)
class LostPrimary:
    """A primary that the tour has taken away.

    Attributes:
        marker: A write that only this node has, or None.
        is_decided: Whether the manager can have no good reason to elect another node than the successor.
    """

    node: str
    fault: OpenInjection
    at_ns: int
    marker: int | None
    is_decided: bool


async def settle(proofs: StepProofs) -> None:
    """After a change of roles, wait until the manager is ready for the next."""
    proofs.check_may_go_on()
    if not proofs.moved_ns:
        return

    async def is_protected() -> bool:
        if (
            proofs.cluster.spec.sync == "off"
            or await awaited_standbys(proofs)
            or await _is_sync_hidden(proofs)
        ):
            return True
        proofs.moved_ns = now_ns()
        return False

    if trouble := await proofs.health_trouble():
        raise StepEndedError(trouble)
    if not await proofs.waits.until(is_protected, proofs.recovery_s):
        raise StepEndedError("no standby is synchronous")
    await asyncio.sleep(max(0.0, proofs.step.settle_s - seconds_between(proofs.moved_ns, now_ns())))
    await wait_for_sync_record(proofs)
    proofs.moved_ns = 0


async def wait_for_sync_record(proofs: StepProofs) -> None:
    """Wait until the manager has recorded its synchronous standbys. If it never does, the next loss shows that."""
    if isinstance(proofs.cluster, RecordsSyncStandbys):
        await proofs.waits.lasting_trouble(proofs.cluster.unrecorded_sync_standbys, proofs.recovery_s)


async def make_synchronous(proofs: StepProofs, primary: str, node: str) -> bool:
    """Cut the other standbys off until the manager makes a node synchronous. Return whether it stays so."""
    others = [other for other in proofs.nodes if other not in (primary, node)]
    if others and node not in await awaited_standbys(proofs):
        if await _is_sync_hidden(proofs):
            raise StepHinderedError(
                "Outlast cannot see which standby is synchronous; grant pg_monitor to its login"
            )
        began_ns = now_ns()
        async with proofs.faults.replication_cut(primary, others) as cut:
            marker = await proofs.markers.write(primary)

            async def is_synchronous() -> bool:
                if not await proofs.markers.is_on(node, marker):
                    return False  # it replicates through another standby
                if node in await awaited_standbys(proofs):
                    return True
                await proofs.markers.disconnect_lagging(primary, marker)
                return False

            timeout_s = proofs.step.settle_s * (1 + len(others))
            if proofs.step.is_cautious:
                timeout_s += _SENDER_TIMEOUT_S
            await proofs.waits.until(is_synchronous, timeout_s)
        proofs.faults.note_pause(cut, began_ns, now_ns())
        proofs.moved_ns = now_ns()
        await settle(proofs)
    return node in await awaited_standbys(proofs)


async def lose_primary(proofs: StepProofs, primary: str, successor: str) -> LostPrimary:
    """Take the primary away, at a moment when the successor has every commit of the clients."""
    step, faults, markers = proofs.step, proofs.faults, proofs.markers
    others = [node for node in proofs.nodes if node not in (primary, successor)]
    lags = await _prepare_election(proofs, primary, successor, others)
    is_decided, marker, paused_ns = not others, None, now_ns()
    async with contextlib.AsyncExitStack() as preparations:
        if lags or step.diverges:
            await preparations.enter_async_context(markers.clients_paused(primary))
            for node in (successor, *others):
                if not await _receives_write(proofs, primary, node):
                    raise StepHinderedError(f"{node} does not keep up with {primary}")
        if lags:
            await preparations.enter_async_context(faults.replication_cut(primary, others))
            is_decided = await _receives_write(proofs, primary, successor)
            if step.steering == "detach":
                await _detach_rivals(proofs, primary, successor)
        if step.diverges:
            uncut = [successor] if lags else [successor, *others]
            await preparations.enter_async_context(faults.replication_cut(primary, uncut))
            marker = await markers.write(primary)
        if step.kind == "takeover":
            fault = await faults.start(faults.planned.fault, [primary], **faults.planned.params)
        else:
            fault = await faults.start("host_power_off", [primary])
        at_ns = faults.record(fault).started_ns
        faults.note_pause(fault, paused_ns, at_ns)
    return LostPrimary(primary, fault, at_ns, marker, is_decided)


async def _prepare_election(proofs: StepProofs, primary: str, successor: str, others: list[str]) -> bool:
    """Hold the other standbys back as far as that takes time, and return whether they must also lag."""
    await settle(proofs)
    proofs.begin(successor, TAKES_OVER)
    lags = proofs.step.steering != "none"
    if proofs.step.steering == "synchronous":
        lags = await make_synchronous(proofs, primary, successor)
    elif proofs.step.steering == "detach":
        lags = proofs.runbook is not None
    if await proofs.waits.downtime_s(now_ns()) is None:
        raise StepEndedError("the clients cannot write")
    return lags and bool(others) and (proofs.step.diverges or not proofs.step.is_cautious)


async def _detach_rivals(proofs: StepProofs, primary: str, successor: str) -> None:
    """Detach the lagging standbys that the proxy would promote all the same."""
    assert proofs.runbook is not None
    rivals = [node for node in proofs.runbook.preferred_to(successor) if node != primary]
    if rivals:
        # A proxy may attach a standby again for as long as the primary shows it as streaming.
        marker = await proofs.markers.write(primary)
        await _receives_write(proofs, primary, successor)
        await proofs.markers.disconnect_lagging(primary, marker, only_synchronous=False)
        await proofs.runbook.set_attached(rivals, on=False)
        await asyncio.sleep(_DETACH_S)
    proofs.detached = rivals


async def _receives_write(proofs: StepProofs, primary: str, node: str) -> bool:
    marker = await proofs.markers.write(primary)
    return await proofs.waits.until(lambda: proofs.markers.is_on(node, marker), _ARRIVAL_S)


async def _is_sync_hidden(proofs: StepProofs) -> bool:
    view = await proofs.cluster.view()
    return view.ready and not any(node.sync for node in view.nodes)


async def awaited_standbys(proofs: StepProofs) -> list[str]:
    return [node.name for node in (await proofs.cluster.view()).nodes if node.sync in _AWAITED]
