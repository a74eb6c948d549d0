"""Proves that the cluster works without some of its hosts, and that they come back."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from outlast._internal.base.clock import now_ns, seconds_until
from outlast._internal.base.errors import HostError, StalledError
from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import joined
from outlast._internal.drill.run.injections import OpenInjection
from outlast._internal.drill.run.tour.proofs import StepProofs
from outlast._internal.drill.run.tour.rejoin import prove_return
from outlast._internal.drill.run.tour.steering import settle
from outlast._internal.drill.run.tour.takeover import prove_new_primary
from outlast._internal.results.history.coverage import LOSS_SURVIVED, WHOLE_CLUSTER, survives_loss_of


async def prove_loss(proofs: StepProofs) -> None:
    await settle(proofs)
    before = await proofs.cluster.view()
    fault, since_ns, downtime_s = await _hold(proofs)
    hosts, has_clients = fault.injection.targets, downtime_s is not None
    after, trouble = await proofs.cluster.view(), ""
    if not has_clients or after.primary is None:
        trouble = f"the clients could not write within {proofs.limit_s:g} s"
    elif before.primary in hosts:
        await prove_new_primary(proofs, after.primary, hosts, since_ns, has_clients=True)
    elif after.node(after.primary).timeline != before.node(str(before.primary)).timeline:
        trouble = f"the primary {before.primary} stepped down"
    elif proofs.step.switches_over:
        trouble = await _switchover_trouble(proofs, after.primary, hosts)
    else:
        await proofs.prove_path(after.primary, since_ns, hosts)
    host, duty = (
        (hosts[0], LOSS_SURVIVED) if len(hosts) == 1 else (WHOLE_CLUSTER, survives_loss_of(len(hosts)))
    )
    if after.primary and not has_clients:
        await proofs.blame_path(host, duty, f"without {joined(hosts)}, {trouble}", after.primary)
    elif trouble:
        proofs.fail(host, duty, f"without {joined(hosts)}, {trouble}")
    else:
        proofs.prove(host, duty, f"the cluster worked without {joined(hosts)}", downtime_s=downtime_s)
    await prove_return(proofs, fault, await proofs.primary(), None, has_clients=has_clients)


async def hold_fault(proofs: StepProofs) -> None:
    """Keep the timeline's fault until its healing is due and the clients write again. The drill's checks judge it."""
    await settle(proofs)
    holders = await _holders(proofs)
    fault = await proofs.faults.start_planned()
    since_ns, targets = proofs.faults.record(fault).started_ns, fault.injection.targets

    async def unreplaced() -> str:
        primaries = set((await proofs.cluster.view()).primaries)
        return "" if primaries.difference(targets) else "no other node is the primary"

    # A commit does not end the fault, because a primary that has lost the DCS goes on writing for a while.
    if proofs.faults.planned.heal == "after_failover":
        await proofs.wait(unreplaced, proofs.cluster.model.outage_s)
    await _wait_for_timer(proofs, since_ns)
    if (await _holders(proofs) - holders).intersection(targets):
        # Any VRRP backup that is cut off takes the address, and keeps the clients that still reach it. That is no
        # effect of what sets this host apart, and the listed failure does not have it.
        await asyncio.sleep(proofs.step.settle_s)
    else:
        await proofs.downtime_s(since_ns)
    await proofs.faults.heal(fault)
    await proofs.downtime_s(since_ns)
    await asyncio.sleep(proofs.step.settle_s)


async def _holders(proofs: StepProofs) -> set[str]:
    addresses = {carrier.address for carrier in proofs.step.carriers}
    return {host for address in addresses for host in await proofs.holders_of(address)}


async def _wait_for_timer(proofs: StepProofs, since_ns: int) -> None:
    heal = proofs.faults.planned.heal
    if not isinstance(heal, str):
        await asyncio.sleep(seconds_until(since_ns + int(heal * NS_PER_S)))


async def _hold(proofs: StepProofs) -> tuple[OpenInjection, int, float | None]:
    """Inject the timeline's fault. Return it with its time, and the downtime or None if the clients are still down."""
    fault = await proofs.faults.start_planned()
    since_ns = proofs.faults.record(fault).started_ns
    downtime_s = await proofs.downtime_s(since_ns)
    await _wait_for_timer(proofs, since_ns)
    return fault, since_ns, None if await proofs.downtime_s(since_ns) is None else downtime_s


async def _switchover_trouble(proofs: StepProofs, primary: str, down: Sequence[str]) -> str:
    """Change the primary, which needs the DCS. Writes alone may go on without it, as in Patroni's failsafe mode."""
    since_ns = now_ns()
    try:
        await proofs.faults.heal(await proofs.faults.start("switchover", [primary]))
    except (StalledError, HostError) as error:
        return f"the manager could not change the primary: {error.message}"
    has_clients = await proofs.downtime_s(since_ns) is not None
    await prove_new_primary(proofs, await proofs.primary(), down, since_ns, has_clients=has_clients)
    return "" if has_clients else "the clients could not write after a switchover"
