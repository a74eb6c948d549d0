"""Proves that the cluster works without some of its hosts, and that they come back."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from outlast._internal.base.clock import now_ns, seconds_until
from outlast._internal.base.errors import HostError, StalledError
from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import joined
from outlast._internal.drill.run.tour.proofs import StepProofs
from outlast._internal.drill.run.tour.rejoin import prove_return
from outlast._internal.drill.run.tour.steering import settle
from outlast._internal.drill.run.tour.takeover import prove_new_primary, rule_out_slow_switchover
from outlast._internal.lab.interfaces.base import ClusterView
from outlast._internal.results.history.coverage import WHOLE_CLUSTER
from outlast._internal.results.history.duties import LOSS_SURVIVED, Duty, survives_loss_of


async def prove_loss(proofs: StepProofs) -> None:
    await settle(proofs)
    before = await proofs.view_with_primary()
    fault = await proofs.faults.start_planned()
    hosts = fault.injection.targets
    host, duty = _duty_without(hosts)
    proofs.begin(host, duty)
    since_ns = proofs.faults.record(fault).started_ns
    downtime_s = await _hold(proofs, since_ns)
    if downtime_s is None:
        reason = f"without {joined(hosts)}, the clients could not write within {proofs.limit_s:g} s"
        if primary := (await proofs.cluster.view()).primary:
            await proofs.blame_path(host, duty, reason, primary)
        else:
            proofs.fail(host, duty, reason)
    elif trouble := await _trouble_without(proofs, hosts, before, since_ns):
        proofs.fail(host, duty, f"without {joined(hosts)}, {trouble}")
    else:
        reason = f"the cluster worked without {joined(hosts)}"
        proofs.prove(host, duty, reason, proofs.waits.latest_commit, downtime_s=downtime_s)
    await prove_return(proofs, fault, await proofs.primary(), None, has_clients=downtime_s is not None)


def _duty_without(hosts: Sequence[str]) -> tuple[str, Duty]:
    """Return who has the duty to survive the loss of some hosts, and that duty."""
    if len(hosts) == 1:
        return hosts[0], LOSS_SURVIVED
    return WHOLE_CLUSTER, survives_loss_of(len(hosts))


async def _trouble_without(
    proofs: StepProofs, hosts: Sequence[str], before: ClusterView, since_ns: int
) -> str | None:
    """Prove the duties of the remaining hosts. Return what the loss broke although the clients write, or None."""
    after = await proofs.view_with_primary()
    primary = str(after.primary)
    if before.primary in hosts:
        await prove_new_primary(proofs, primary, hosts, since_ns, has_clients=True)
        return None
    if after.node(primary).timeline != before.node(str(before.primary)).timeline:
        trouble = f"the primary {before.primary} stepped down"
        proofs.waits.rule_out_overload(trouble, since_ns)
        return trouble
    if proofs.step.switches_over:
        return await _switchover_trouble(proofs, primary, hosts)
    await proofs.prove_path(primary, since_ns, hosts)
    return None


async def hold_fault(proofs: StepProofs) -> None:
    """Keep the timeline's fault until its healing is due and the clients write again. The drill's checks judge it."""
    await settle(proofs)
    proofs.under_test = None
    holders = await _holders(proofs)
    fault = await proofs.faults.start_planned()
    since_ns, targets = proofs.faults.record(fault).started_ns, fault.injection.targets

    async def is_replaced() -> bool:
        primaries = set((await proofs.cluster.view()).primaries)
        return bool(primaries.difference(targets))

    # A commit does not end the fault, because a primary that has lost the DCS goes on writing for a while.
    if proofs.faults.planned.heal == "after_failover":
        await proofs.waits.until(is_replaced, proofs.cluster.model.outage_s)
    await _wait_for_timer(proofs, since_ns)
    if (await _holders(proofs) - holders).intersection(targets):
        # Any VRRP backup that is cut off takes the address, and keeps the clients that still reach it. That is no
        # effect of what sets this host apart, and the listed failure does not have it.
        await asyncio.sleep(proofs.step.settle_s)
    elif await proofs.waits.downtime_s(since_ns) is not None:
        await proofs.waits.until_steady()
    await proofs.faults.heal(fault)
    await proofs.waits.downtime_s(since_ns)
    await asyncio.sleep(proofs.step.settle_s)


async def _holders(proofs: StepProofs) -> set[str]:
    addresses = {carrier.address for carrier in proofs.step.carriers}
    return {host for address in addresses for host in await proofs.holders_of(address)}


async def _wait_for_timer(proofs: StepProofs, since_ns: int) -> None:
    heal = proofs.faults.planned.heal
    if not isinstance(heal, str):
        await asyncio.sleep(seconds_until(since_ns + int(heal * NS_PER_S)))


async def _hold(proofs: StepProofs, since_ns: int) -> float | None:
    """Wait until the fault's healing is due. Return the downtime, or None if the clients are down."""
    downtime_s = await proofs.waits.downtime_s(since_ns)
    await _wait_for_timer(proofs, since_ns)
    if await proofs.waits.downtime_s(since_ns) is None:
        return None
    return downtime_s


async def _switchover_trouble(proofs: StepProofs, primary: str, down: Sequence[str]) -> str | None:
    """Change the primary, which needs the DCS. Writes alone may go on without it, as in Patroni's failsafe mode."""
    since_ns = now_ns()
    try:
        await proofs.faults.heal(await proofs.faults.start("switchover", [primary]))
    except (StalledError, HostError) as error:
        trouble = f"the manager could not change the primary: {error.message}"
        await rule_out_slow_switchover(proofs, trouble, since_ns)
        return trouble
    has_clients = await proofs.waits.downtime_s(since_ns) is not None
    await prove_new_primary(proofs, await proofs.primary(), down, since_ns, has_clients=has_clients)
    return None if has_clients else "the clients could not write after a switchover"
