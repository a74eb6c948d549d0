"""Proves duties by their effects, and records the results of one step of the tour."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Final, cast

from outlast._internal.base.clock import deadline_ns, now_ns, seconds_between
from outlast._internal.base.errors import ClusterError, OutlastError
from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import joined
from outlast._internal.drill.run.blame import telling_error
from outlast._internal.drill.run.cluster_subject import ClusterSubject
from outlast._internal.drill.run.tour.faults import TourFaults
from outlast._internal.drill.run.unaided import ClientRecovery
from outlast._internal.lab.clusters.health import has_exited_host
from outlast._internal.lab.interfaces.hooks import FailsBack
from outlast._internal.lab.interfaces.kept_probes import keeping_probes
from outlast._internal.lab.interfaces.tour import HasRunbook, HasVirtualAddresses, WritesMarkers
from outlast._internal.lab.interfaces.wait import Unmet
from outlast._internal.results.checkers.overload import outage_grace_s, too_busy
from outlast._internal.results.history.coverage import FOLLOWS, TAKES_OVER, HostDuty, hands_over, serves

_PAUSE_S_MIN: Final = 0.05
_PAUSE_S_MAX: Final = 1.0
_PAUSE_SHARE: Final = 0.3
"""The pause between two probes, as a fraction of the time waited so far."""


class StepEndedError(OutlastError):
    """The cluster is in a state in which the rest of a step would prove nothing."""


class StepProofs:
    """The proofs that the kinds of step share.

    Attributes:
        detached: The standbys that the step itself has detached from the proxy.
        limit_s: The drill's limit on downtime.
        recovery_s: How long a node may take to follow or to rejoin.
        has_timed_out: Whether the step has already waited in vain for a healthy cluster.
        moved_ns: When the nodes last changed their roles, or 0.
    """

    def __init__(self, subject: ClusterSubject, faults: TourFaults) -> None:
        drill, cluster = subject.prepared.drill, subject.cluster
        assert drill.tour is not None
        self.step, self.cluster, self.faults = drill.tour, cluster, faults
        self.nodes = [node.name for node in cluster.spec.nodes]
        self.markers = cast("WritesMarkers", cluster).markers()
        self.runbook = cluster.runbook() if isinstance(cluster, HasRunbook) else None
        self.detached: Sequence[str] = ()
        self.limit_s = float(drill.checks.get("outage_s") or cluster.model.outage_s)
        self.recovery_s = drill.recovery_s
        self.duties: list[HostDuty] = []
        self.has_timed_out = False
        self.moved_ns = 0
        self.find_stuck_hop = subject.note_stuck_hop
        self._subject = subject
        self._clients = ClientRecovery(
            subject.load, subject.prepared.checkers, self.limit_s, subject.watch, is_requested=True
        )

    def record(self, duty: HostDuty) -> None:
        self.duties.append(replace(duty, step=self._subject.prepared.drill.name))
        if duty.state == "failed":
            self._subject.request.say(duty.reason)

    def prove(
        self, host: str, duty: str, reason: str, label: str = "", downtime_s: float | None = None
    ) -> None:
        self.record(HostDuty(host, duty, "proved", reason, label, downtime_s))

    def fail(self, host: str, duty: str, reason: str, label: str = "") -> None:
        self.record(HostDuty(host, duty, "failed", reason, label))

    async def fail_with_log(
        self, host: str, duty: str, reason: str, since_ns: int, label: str = "", program: str = ""
    ) -> None:
        """Record a failure, with the most telling error that the host, or one program, has logged since then."""
        error = await asyncio.to_thread(
            telling_error, self.cluster, host, since_ns, program, of_election=duty == TAKES_OVER
        )
        self.fail(host, duty, f"{reason}. {error}".rstrip(". "), label)

    def check_may_go_on(self) -> None:
        """Raise StepEndedError before a further fault, if the step is cautious and a duty has failed."""
        if self.step.is_cautious and any(duty.state == "failed" for duty in self.duties):
            raise StepEndedError("a duty has failed")

    async def wait(self, unmet: Unmet, timeout_s: float, *, needs_all_hosts: bool = False) -> str:
        """Probe until ``unmet`` returns "", and return its last result. Overload extends the timeout."""
        since_ns, until_ns = now_ns(), deadline_ns(timeout_s)
        async with keeping_probes():
            while True:
                try:
                    trouble = await unmet()
                except ClusterError as error:
                    trouble = error.message
                if not trouble or self._is_overdue(since_ns, until_ns):
                    return trouble
                if needs_all_hosts and await has_exited_host(self.cluster):
                    return trouble
                pause_s = _PAUSE_S_MIN + _PAUSE_SHARE * seconds_between(since_ns, now_ns())
                await asyncio.sleep(min(pause_s, _PAUSE_S_MAX))

    def _is_overdue(self, since_ns: int, until_ns: int) -> bool:
        late_s = seconds_between(until_ns, now_ns())
        lateness, faults = self._subject.watch.lateness(), tuple(self.faults.records)
        return late_s >= 0 and late_s >= outage_grace_s(lateness, faults, since_ns, until_ns)

    def overload(self, since_ns: int) -> str:
        """Return why this machine has been too busy since then for a result that depends on timing, or ""."""
        return too_busy(self._subject.watch.lateness(), tuple(self.faults.records), since_ns, now_ns())

    async def primary(self) -> str:
        primary = (await self.cluster.view()).primary
        if primary is None:
            raise StepEndedError("the cluster has no primary")
        return primary

    async def downtime_s(self, since_ns: int, timeout_s: float | None = None) -> float | None:
        """Wait until the clients commit again. Return the seconds since ``since_ns``, or None at the timeout.

        The timeout counts from ``since_ns``. By default, it is the limit on downtime.
        """
        shift_ns = 0 if timeout_s is None else int((timeout_s - self.limit_s) * NS_PER_S)
        if await self._clients.wait(now_ns(), since_ns + shift_ns, self.faults.records):
            return round(seconds_between(since_ns, now_ns()), 1)
        return None

    async def holders_of(self, address: str) -> Sequence[str]:
        if address and isinstance(self.cluster, HasVirtualAddresses):
            return await self.cluster.holders_of(address)
        return ()

    async def prove_path(self, primary: str, since_ns: int, down: Collection[str] = ()) -> None:
        """Once the clients write again, credit the programs that must have carried the writes, and probe the rest."""
        for carrier in self.step.carriers:
            hosts = [host for host in carrier.hosts if host not in down]
            if carrier.is_local:
                hosts = [primary]
            elif carrier.address:
                hosts = list(await self.holders_of(carrier.address))
            if len(hosts) == 1:
                reason = f"{carrier.program} on {hosts[0]} carried writes to {primary}"
                self.prove(hosts[0], serves(carrier.program), reason)
        features = self._subject.feature_watch
        for duty in await features.duties(self.cluster, self.faults.records, since_ns, self.limit_s):
            self.record(duty)

    async def blame_path(self, host: str, duty: str, reason: str, primary: str) -> None:
        """Record that the clients cannot write: as a failure of the proxy that is stuck, or else of ``host``."""
        hop = await self.find_stuck_hop()
        if hop:
            reason = f"{reason}. {hop.sentence}".rstrip(".")
        if hop and any(hop.program == carrier.program for carrier in self.step.carriers):
            host, duty = hop.host, (hands_over if hop.problem == "address-kept" else serves)(hop.program)
        elif hop and hop.problem == "commit-waits" and hop.host != primary:
            host, duty = hop.host, FOLLOWS
        elif hop and hop.problem == "commit-waits" and self.has_timed_out:
            return  # the standby that did not follow has the blame
        self.fail(host, duty, reason, "" if host == primary else f"under {primary}")

    async def replay_trouble(self, node: str, marker: int) -> str:
        """Return why a node is not a healthy standby that has a marker, or ""."""
        view = await self.cluster.view()
        if node in view.primaries:
            return "it runs as a second primary"
        if not view.node(node).healthy:
            return f'its state is "{view.node(node).state}"'
        return "" if await self.markers.is_on(node, marker) else "it does not replay new writes"

    async def prove_followers(self, primary: str, down: Collection[str], since_ns: int) -> bool:
        """Prove that each running standby replays a new write of the primary, and return whether all do."""
        marker = await self.markers.write(primary)

        async def follow_trouble(node: str) -> str:
            return await self.replay_trouble(node, marker) or await self._proxy_trouble([node])

        async def prove_follower(node: str) -> None:
            if trouble := await self.wait(lambda: follow_trouble(node), self.recovery_s):
                reason = f"{node} did not follow {primary} within {self.recovery_s:g} s: {trouble}"
                await self.fail_with_log(node, FOLLOWS, reason, since_ns, f"under {primary}")
                self.has_timed_out = True
            else:
                self.prove(node, FOLLOWS, f"{node} replayed a write of the new primary {primary}")

        await asyncio.gather(*(prove_follower(node) for node in self.nodes if node not in (primary, *down)))
        return not self.has_timed_out

    async def _proxy_trouble(self, nodes: Collection[str]) -> str:
        detached = await self.runbook.detached(set(nodes) - set(self.detached)) if self.runbook else ()
        return f"the proxy has {joined(detached)} detached" if detached else ""

    async def health_trouble(self) -> str:
        """Wait until the whole cluster is healthy. Return what is missing at the timeout, or ""."""

        async def missing() -> str:
            return (await self.cluster.view()).missing or await self._proxy_trouble(self.nodes)

        trouble = await self.wait(missing, 0 if self.has_timed_out else self.recovery_s, needs_all_hosts=True)
        self.has_timed_out = bool(trouble)
        return trouble

    async def survives_failback(self, since_ns: int, timeout_s: float | None = None) -> bool:
        """Wait until a proxy or an address may have moved the clients back, and return whether they still write."""
        if isinstance(self.cluster, FailsBack):
            await asyncio.sleep(max(0.0, self.cluster.failback_s - seconds_between(since_ns, now_ns())))
        return await self.downtime_s(now_ns(), timeout_s) is not None
