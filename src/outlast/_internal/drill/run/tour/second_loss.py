"""Loses several nodes in turn, counts the losses that the cluster survives, and brings them back in another order."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.wording import joined
from outlast._internal.drill.run.tour.comeback import Comeback
from outlast._internal.drill.run.tour.lost_hosts import LostHosts
from outlast._internal.drill.run.tour.proofs import StepProofs
from outlast._internal.drill.run.tour.steering import awaited_standbys, settle, wait_for_sync_record
from outlast._internal.results.history.coverage import WHOLE_CLUSTER
from outlast._internal.results.history.duties import PRIMARY_THEN_SUCCESSOR, STANDBYS_THEN_PRIMARY, Duty
from outlast._internal.results.history.second_loss import LossCount

_COMMIT_S: Final = 3.0
"""How long a working cluster may take to acknowledge a commit on each of the clients' connections."""


async def prove_standbys_then_primary(proofs: StepProofs) -> None:
    """Lose the standbys in turn and then the primary. The standbys return first."""
    await settle(proofs)
    primary = await proofs.primary()
    standbys = [node for node in proofs.nodes if node != primary]
    # The last to leave has the most WAL, so it should be one that may be promoted.
    standbys.sort(key=lambda node: node in proofs.step.candidates)
    with _losing(proofs, STANDBYS_THEN_PRIMARY, primary) as losses:
        for standby in standbys:
            await losses.lose_standby(standby, is_last=standby == standbys[-1])
        await losses.lose_primary(primary)
        await losses.comeback.return_early(standbys, has_candidate=True)
        await losses.comeback.return_last(primary)


async def prove_primary_then_successor(proofs: StepProofs) -> None:
    """Lose the primary, and then the node that has taken over. The stale one returns first."""
    await settle(proofs)
    primary = await proofs.primary()
    with _losing(proofs, PRIMARY_THEN_SUCCESSOR, primary) as losses:
        # It only has to become stale. A takeover proves that a primary rejoins after it has diverged.
        await losses.lose_primary(primary, "host_shutdown")
        successor = await losses.settled_successor()
        if successor is None:
            await losses.comeback.return_last(primary)
            return
        await losses.lose_primary(successor)
        has_candidate = bool(set(proofs.step.candidates) - {primary, successor})
        await losses.comeback.return_early([primary], has_candidate=has_candidate)
        await losses.comeback.return_last(successor)


@contextlib.contextmanager
def _losing(proofs: StepProofs, duty: Duty, primary: str) -> Iterator[_LossesInTurn]:
    losses = _LossesInTurn(proofs, duty, primary)
    proofs.begin(WHOLE_CLUSTER, duty)
    try:
        yield losses
    finally:
        losses.conclude()


class _LossesInTurn:
    def __init__(self, proofs: StepProofs, duty: Duty, primary: str) -> None:
        self._proofs = proofs
        self._hosts = LostHosts(proofs)
        self._count = LossCount(survived=0)
        self.comeback = Comeback(proofs, self._hosts, duty, primary)

    async def lose_standby(self, node: str, *, is_last: bool) -> None:
        """Shut a standby down, which a manager notices sooner than a loss of power, and wait for its reaction."""
        proofs, hosts = self._proofs, self._hosts
        await hosts.lose(node, "host_shutdown")
        limit = await hosts.stated_limit()
        if not limit and not await self._expect_writes():
            return
        # A primary may go on for a while before it notices what it lacks, and a manager before it records that.
        is_decisive = is_last or (limit and not self._count.stop)
        await asyncio.sleep(float(proofs.faults.planned.heal) if is_decisive else proofs.step.settle_s)
        if limit:
            self._note(await proofs.waits.commits_within(_COMMIT_S), limit)
        elif await self._expect_writes():
            self._note(True, "")

    async def lose_primary(self, node: str, fault: str = "host_power_off") -> None:
        proofs, hosts = self._proofs, self._hosts
        await hosts.lose(node, fault)
        limit = await hosts.stated_limit()
        if set(hosts.away).issuperset(proofs.nodes):
            self._note(False, limit)
        elif limit:
            self._note(await proofs.waits.commits_within(proofs.cluster.model.outage_s), limit)
        elif await self._expect_writes():
            self._note(True, "")
        await self.comeback.note_primary()

    async def settled_successor(self) -> str | None:
        """Return the new primary once the manager is ready to replace that one too, or None if there is none."""
        proofs, hosts = self._proofs, self._hosts
        successor = self.comeback.last_primary
        if successor in hosts.away:
            return None
        await proofs.prove_followers(successor, hosts.away, hosts.changed_ns)

        async def is_protected() -> bool:
            return bool(set(await awaited_standbys(proofs)) - set(hosts.away))

        if proofs.cluster.spec.sync != "off" and len(proofs.nodes) > 2:
            await proofs.waits.until(is_protected, proofs.recovery_s)
        await asyncio.sleep(proofs.step.settle_s)
        await wait_for_sync_record(proofs)
        return successor

    async def _expect_writes(self) -> bool:
        """Wait for the clients although no stated limit applies. If they stay down, fail, and return False."""
        hosts = self._hosts
        if self._count.stop:
            return False
        if await self._proofs.waits.downtime_s(now_ns()) is not None:
            return True
        waited_s = seconds_between(hosts.changed_ns, now_ns())
        await self.comeback.fail(f"{waited_s:.0f} s after the loss of {joined(hosts.away)}")
        self._note(False, "the clients could not write")
        return False

    def _note(self, has_survived: bool, limit: str) -> None:
        hosts = self._hosts
        if not has_survived:
            hosts.excuse_outage(hosts.changed_ns)
        if self._count.stop:
            return
        if has_survived:
            self._count = LossCount(survived=len(hosts.away))
        else:
            self._count = LossCount(self._count.survived, f"without {joined(hosts.away)}, {limit}")

    def conclude(self) -> None:
        self._hosts.count_outage(now_ns())
        self.comeback.record(self._count)
