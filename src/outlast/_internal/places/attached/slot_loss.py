"""Refuses whatever can change an attached cluster's primary, while that would lose a logical slot.

Under Patroni, disconnecting the consumer of an unlisted slot loses that slot too, so such a fault is also refused.

Only ``--allow slot-loss`` lifts a refusal. ``logical_slots`` finds the slots.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config import DrillSpec
from outlast._internal.base.config.target_lists import split_targets
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.drill.run.plan import make_plan
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.logical_slots import ROUTERS, SlotSurvey, survey_slots
from outlast._internal.places.attached.managers import NO_MANAGER
from outlast._internal.places.attached.refusals import possible_hosts, program_of
from outlast._internal.places.attached.slot_advice import slot_advice
from outlast._internal.places.attached.spec import SLOT_LOSS, AttachedSpec
from outlast._internal.places.attached.tour_actions import spelled_out

COPY_TIMEOUT_S: Final = 40.0
"""How long to wait for a copy that is under way. Patroni needs up to three rounds of its loop after a rejoin."""
_POLL_S: Final = 0.5
_MOVES: Final = ("switchover", "rolling_update")
_SPARE_THE_SERVERS: Final = ("backend_terminate", "pooler_delete", "operator_stop")
_STANDBY_TARGETS: Final = ("one-standby", "sync-standby")


class SlotLossError(UnavailableError):
    """A change of primary could lose a logical slot. The action was not started."""

    is_skippable = False  # a suite must not skip every failover, and pass


def may_change_primary(
    attached: AttachedSpec,
    fault: str,
    targets: Collection[str],
    params: Mapping[str, JSON],
    primary: str | None,
) -> bool:
    """Return whether a fault or an action can lead to another primary.

    Args:
        targets: Hosts, or targets such as ``entry-host``, which stand for every host that they could select.
        primary: The current primary, or None if any node may be it.
    """
    if fault in _MOVES:
        return True
    if fault in _SPARE_THE_SERVERS or program_of(attached, fault, params) in ROUTERS:
        return False
    if primary is None or any(_may_select(attached, target, primary, primary) for target in targets):
        return True
    if not fault.startswith("net_"):
        return False
    # Without a DCS or a monitor, as with repmgr, a host that loses sight of the primary can start a failover alone.
    # So can a monitor that still reaches the standbys.
    is_partial = params.get("peers", "all") != "all" or bool(params.get("ports"))
    hits_monitor = not {"monitor", *attached.monitor_hosts}.isdisjoint(targets)
    return attached.manager_name == NO_MANAGER or (hits_monitor and is_partial)


def drill_danger(attached: AttachedSpec, drill: DrillSpec, survey: SlotSurvey, primary: str | None) -> str:
    """Return how anything that a drill or a step of the tour may do could lose a slot, or ""."""
    for step in make_plan(spelled_out(drill, attached)):
        targets = split_targets(step.on)
        if survey.danger and may_change_primary(attached, step.fault, targets, step.params, primary):
            return f"it can change the primary, and {survey.danger}"
        if danger := _disconnection(attached, step.fault, targets, step.params, survey, primary):
            return danger
    return ""


def _disconnection(
    attached: AttachedSpec,
    fault: str,
    targets: Collection[str],
    params: Mapping[str, JSON],
    survey: SlotSurvey,
    primary: str | None,
) -> str:
    """Return how a fault that spares the primary could lose a slot by disconnecting its consumer, or ""."""
    spares_relays = program_of(attached, fault, params) not in (None, *ROUTERS)
    if fault in _SPARE_THE_SERVERS or spares_relays or params.get("kind") in ("replication-only", "dcs-only"):
        return ""
    for slot in survey.endangered:
        for host in slot.relays:
            if any(_may_select(attached, target, host, primary) for target in targets):
                return (
                    f"it can disconnect the consumer of the logical slot {slot.name} on {host}, and Patroni then "
                    "drops that slot"
                )
    return ""


def _may_select(attached: AttachedSpec, target: str, host: str, primary: str | None) -> bool:
    if target == "primary":
        return primary in (None, host)
    if target in _STANDBY_TARGETS and host == primary:
        return False
    hosts, _count = possible_hosts(attached, target)
    return host in hosts or not hosts


async def settled_survey(cluster: AttachedServers, successor: str | None = None) -> SlotSurvey:
    """Survey the slots, and wait for copies that are under way. During a fault, waiting would change the drill."""
    deadline_ns = scaled_deadline_ns(COPY_TIMEOUT_S)
    survey = await survey_slots(cluster, successor)
    is_copying = False
    while survey.danger and not cluster.machines.broken and now_ns() < deadline_ns:
        if any(slot.copier is None for slot in survey.endangered):
            break
        # Patroni stops a standby to copy a slot, so a doubt may be part of the copying.
        is_copying = is_copying or bool(survey.endangered)
        if not is_copying:
            break
        await asyncio.sleep(_POLL_S)
        survey = await survey_slots(cluster, successor)
    return survey


def protects_slots(cluster: AttachedServers) -> bool:
    """Return whether a change of primary must spare this cluster's logical slots."""
    return not cluster.is_scratch_copy and not cluster.attached.allows(SLOT_LOSS)


async def refuse_slot_loss(cluster: AttachedServers, action: str, successor: str | None = None) -> None:
    """Raise SlotLossError if a change of primary could now lose a logical slot, unless the user allows that.

    Args:
        action: What is refused, such as "switch over".
        successor: The standby that will be promoted, or None if the manager chooses it.
    """
    if not protects_slots(cluster):
        return
    survey = await settled_survey(cluster, successor)
    if cluster.machines.broken and cluster.were_slots_safe and not survey.has_primary:
        return  # a fault that this check has allowed hides the primary
    cluster.were_slots_safe = not survey.danger
    if survey.danger:
        raise SlotLossError(
            f"cannot {action}: a logical consumer may not survive a change of primary: {survey.danger}",
            hint=ways_out(survey, cluster.attached),
        )


async def refuse_harmful_fault(
    cluster: AttachedServers,
    fault: str,
    targets: Collection[str],
    params: Mapping[str, JSON],
    primary: str | None,
) -> None:
    """Raise SlotLossError if a fault could now lose a logical slot, unless the user allows that."""
    attached, action = cluster.attached, f"inject the fault {fault}"
    if may_change_primary(attached, fault, targets, params, primary):
        successor = params.get("to") if fault == "switchover" else None
        await refuse_slot_loss(cluster, action, str(successor) if successor else None)
    elif protects_slots(cluster) and attached.manager == "patroni":
        survey = await survey_slots(cluster)
        if danger := _disconnection(attached, fault, targets, params, survey, primary):
            raise SlotLossError(f"cannot {action}: {danger}", hint=ways_out(survey, attached))


def ways_out(survey: SlotSurvey, attached: AttachedSpec) -> str:
    """Return how to save the slots, and how to accept their loss."""
    consent = (
        f"Or, if the consumer may stop for good, add --allow {SLOT_LOSS} to your outlast attach command."
    )
    return slot_advice(survey, attached, consent)
