"""Promotes one node after another during a soak test.

A node that is not eligible for promotion is made eligible temporarily, if the manager allows that.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, OutlastError
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.lab.clusters.shown_view import patient_view
from outlast._internal.lab.interfaces.base import Cluster, HasCandidates, Switchable
from outlast._internal.lab.interfaces.patience import Patience
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.soak.plan import ANY_STANDBY
from outlast._internal.results.history.history import FaultRecord

FAULT: Final = "failover"
CAUGHT_UP_S: Final = 90.0
TRIES: Final = 3
AGAIN_S: Final = 2.0
MOVE_S: Final = 60.0


@dataclass(slots=True)
class Rotation:
    """Rotates the primary of one cluster.

    Attributes:
        say: A function that logs a message, given the message and its level.
        promoted: A function that is called with a node's name as soon as it has been promoted.
        borrowed: The nodes that are temporarily eligible for promotion.
    """

    cluster: Cluster
    say: Callable[[str, str], None]
    promoted: Callable[[str], None]
    borrowed: list[str] = field(default_factory=list)

    async def prepare(self, target: str) -> None:
        """Make a node temporarily eligible for promotion, if it is not eligible already. Raises ClusterError."""
        if not isinstance(self.cluster, HasCandidates) or await self.cluster.is_candidate(target):
            return
        await self.cluster.set_candidate(target, True)
        self.borrowed.append(target)
        self.say(f"{target} is temporarily eligible for promotion", "INFO")

    async def put_back(self, *, but: tuple[str, ...] = ()) -> None:
        """Make the temporarily eligible nodes ineligible again, except for those in ``but``.

        If that fails for a node, the others are still tried before ClusterError is raised.
        """
        trouble = ""
        assert isinstance(self.cluster, HasCandidates) or not self.borrowed
        for node in [name for name in self.borrowed if name not in but]:
            try:
                if isinstance(self.cluster, HasCandidates):
                    await self.cluster.set_candidate(node, False)
            except OutlastError as error:
                trouble = error.message
                continue
            self.borrowed.remove(node)
            self.say(f"{node} is no longer eligible for promotion", "INFO")
        if trouble:
            raise ClusterError(trouble)

    async def turn(self, target: str, planned_ns: int) -> FaultRecord:
        """Promote ``target``, and wait until every node has caught up with it. Errors are returned in the record.

        If the manager rejects the request, the request is tried up to ``TRIES`` times in all within ``MOVE_S``,
        because the manager may still be busy with the previous failover. The record lists each refusal.
        """
        cluster = self.cluster
        assert isinstance(cluster, Switchable)
        old = (await patient_view(cluster)).primary
        params: dict[str, JSON] = {"to": target, "from": old}
        refusals: list[str] = []
        started = now_ns()

        def record(led_ns: int | None, healed: int | None, bit: bool, evidence: str) -> FaultRecord:
            # Record the time of the request as both the start and the end of the injection. ``promoted_s`` holds
            # the time from the request to the promotion.
            led = {} if led_ns is None else {"promoted_s": round(seconds_between(started, led_ns), 3)}
            if refusals:
                params["refusals"] = "; ".join(refusals)
            return FaultRecord(
                FAULT, (target,), planned_ns, started, started, healed, bit, evidence, {**params, **led}
            )

        try:
            await self.prepare(target)
            self.say(f"Promoting {target} to primary...", "FAILOVER")
            started = now_ns()
            if old != target:
                target = params["to"] = await self._move(cluster, target, refusals.append)
            promoted = now_ns()
            primary = await self._known_primary()
        except OutlastError as error:
            return record(None, now_ns(), False, error.message)
        if primary != target:
            return record(
                None, now_ns(), False, f"expected {target} to be the primary, got {primary or 'no primary'}"
            )
        self.promoted(target)
        evidence = f"the primary was {old} and is now {primary}"
        try:
            await wait_for(self._behind, CAUGHT_UP_S, "every node to catch up")
        except ClusterError as error:
            return record(promoted, None, True, f"{evidence}; {error.message}")
        return record(promoted, now_ns(), True, evidence)

    async def _known_primary(self) -> str | None:
        """Return the primary, and probe again for as long as a silent node may be it. Raises ClusterError."""
        primary: str | None = None

        async def unmet() -> str:
            nonlocal primary
            patience = Patience()
            view = await patient_view(self.cluster, patience)
            primary = view.primary
            return view.missing if primary is None and patience.silent else ""

        await wait_for(unmet, MOVE_S, "the new primary to answer")
        return primary

    async def _move(self, cluster: Switchable, target: str, list_refusal: Callable[[str], None]) -> str:
        """Request the promotion, with retries, and return the node that should now be the primary."""
        deadline = scaled_deadline_ns(MOVE_S)
        for number in range(1, TRIES + 1):
            try:
                if target == ANY_STANDBY:
                    return await cluster.switchover(None)
                await cluster.failover(target)
            except ClusterError as error:
                if number == TRIES or now_ns() > deadline:
                    raise
                list_refusal(error.message)
                self.say(f"{target} has not been promoted yet: {error.message}", "WARNING")
                await asyncio.sleep(AGAIN_S)
            else:
                break
        return target

    async def _behind(self) -> str:
        """Return why the cluster has not caught up, or "" if it has.

        The cluster has caught up if it is healthy and every node has reached the LSN that the primary had at the
        start of this call.
        """
        before = await patient_view(self.cluster)
        if before.missing or before.primary is None:
            return before.missing or "no primary"
        stood = before.node(before.primary).lsn or 0
        names = [node.name for node in self.cluster.spec.nodes]
        if all((before.node(name).lsn or 0) >= stood for name in names):
            return ""
        now = await patient_view(self.cluster)
        late = [name for name in names if (now.node(name).lsn or 0) < stood]
        return now.missing or (f"still catching up: {', '.join(late)}" if late else "")
