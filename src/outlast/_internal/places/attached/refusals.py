"""Decides from an attached cluster's file alone whether a drill may run there. Nothing is contacted."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from outlast._internal.base.config import DrillSpec
from outlast._internal.base.config.target_lists import split_targets
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, UnavailableError, UnsuitableError
from outlast._internal.drill.faults.process.process_signal import MANAGER, SERVER
from outlast._internal.drill.run.permanent_faults import needs_restrictions
from outlast._internal.drill.run.plan import PlannedInjection, make_plan
from outlast._internal.drill.run.timeline_fit import check_timeline_fits
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.faults.network import check_partition
from outlast._internal.places.attached.managers import NO_MANAGER
from outlast._internal.places.attached.safety_limits import limited
from outlast._internal.places.attached.spec import DCS_PROGRAMS, REBUILDS, AttachedSpec
from outlast._internal.places.attached.tour_actions import may_diverge, spelled_out, tour_obstacle


class RefusalKind(StrEnum):
    """The kinds of reason for refusing a drill, ordered from the hardest to overcome to the easiest.

    The user can lift ``PERMISSION`` and ``SHARED`` with ``--allow``.
    """

    NOT_OFFERED = "not offered"
    LIMITS = "limits"
    PERMISSION = "permission"
    SHARED = "shared"


@dataclass(frozen=True, slots=True)
class DrillRefusal:
    """Why a drill may not run.

    Attributes:
        grant: The ``--allow`` value that would lift the refusal, or "" if no permission would help.
    """

    kind: RefusalKind
    reason: str
    grant: str = ""


def drill_refusal(attached: AttachedSpec, drill: DrillSpec) -> DrillRefusal | None:
    """Return the refusal that is hardest to overcome, or None.

    A target such as ``primary`` is checked against every host that it could resolve to. During the run,
    ``GuardedFault`` checks again before each fault.
    """
    refusals = list(_refusals(attached, drill))
    return min(refusals, key=lambda refusal: list(RefusalKind).index(refusal.kind), default=None)


def check_tour_step(cluster: AttachedServers, drill: DrillSpec) -> None:
    """Raise UnavailableError unless everything that a step of the tour may do is allowed and possible."""
    attached = cluster.attached
    if refusal := drill_refusal(attached, drill):
        hint = f"to allow it, run outlast attach {attached.name} --allow {refusal.grant}"
        raise UnavailableError(
            f"cannot run {drill.name}: {refusal.reason}", hint=hint if refusal.grant else None
        )
    try:
        check_timeline_fits(spelled_out(drill, attached), cluster, None)
    except UnsuitableError as error:
        raise UnsuitableError(
            error.reason, file=f"drill {drill.name}", key="tour", hint=error.hint
        ) from error


def shared_refusal(attached: AttachedSpec, host: str, program: str | None) -> DrillRefusal | None:
    """Return a refusal if a fault would hit a program that another cluster shares, unless the user allows that.

    Args:
        program: The affected program, or None for the whole host.
    """
    shared, grant = attached.host(host).shared, f"shared={host}"
    affected = [f"{name} ({why})" for name, why in shared.items() if program in (None, name)]
    if not affected or attached.allows(grant):
        return None
    reason = f"it would disrupt what {host} may also run for another cluster: {', '.join(affected)}"
    return DrillRefusal(RefusalKind.SHARED, reason, grant)


def program_of(attached: AttachedSpec, fault: str, params: Mapping[str, JSON]) -> str | None:
    """Return the only program that a fault affects, or None if it affects the whole host."""
    if fault in ("switchover", "backend_terminate"):
        return "postgres"
    if "process" not in params:
        return None
    aliases = {SERVER: "postgres", MANAGER: attached.manager_program or MANAGER}
    return aliases.get(str(params["process"]), str(params["process"]))


def takes_dcs_member(attached: AttachedSpec, fault: str, params: Mapping[str, JSON]) -> bool:
    """Return whether a fault would disrupt a DCS member, if one runs on the fault's target."""
    program = program_of(attached, fault, params)
    return program in (None, *DCS_PROGRAMS) and params.get("kind") != "replication-only"


def quorum_loss(attached: AttachedSpec, down: int) -> str:
    """Return why the DCS would lose its quorum with ``down`` members down, or "" if it would keep it."""
    members = max(len(attached.dcs_hosts), len(attached.dcs))
    if not down or members - down > members // 2:
        return ""
    return f"the DCS would lose its quorum, with {down} of its {members} members down"


def _refusals(attached: AttachedSpec, drill: DrillSpec) -> Iterator[DrillRefusal]:
    plan = make_plan(spelled_out(drill, attached))
    if reason := tour_obstacle(drill, attached):
        yield DrillRefusal(RefusalKind.NOT_OFFERED, reason)
    if key := needs_restrictions(drill):
        yield DrillRefusal(RefusalKind.NOT_OFFERED, f"{key} is not supported on an attached cluster")
    for step in plan:
        if reason := _not_offered(attached, step):
            yield DrillRefusal(RefusalKind.NOT_OFFERED, reason)
            return
    grants = [step.fault if step.fault == "switchover" else f"faults={step.fault}" for step in plan]
    if drill.tour and may_diverge(drill.tour):
        grants.append(REBUILDS)
    for grant in ("load", *grants):
        if not attached.allows(grant):
            yield DrillRefusal(RefusalKind.PERMISSION, f"{grant} has not been allowed", grant)
    if attached.allows("load"):
        try:
            limited(drill, attached)
        except UnavailableError as error:
            yield DrillRefusal(RefusalKind.LIMITS, error.message)
    for step in plan:
        program = program_of(attached, step.fault, step.params)
        for target in split_targets(step.on):
            hosts, _count = possible_hosts(attached, target)
            yield from filter(None, (shared_refusal(attached, host, program) for host in hosts))
        if reason := _beyond_limits(attached, _active_with(step, plan)):
            yield DrillRefusal(RefusalKind.LIMITS, reason)


def _not_offered(attached: AttachedSpec, step: PlannedInjection) -> str:
    if step.fault not in ("switchover", *attached.offered_faults, *attached.hooks):
        return f"{step.fault} is not offered on an attached cluster"
    if step.fault == "switchover" and attached.manager_name == NO_MANAGER:
        return "Outlast cannot ask this cluster's manager for a switchover"
    if step.fault == "net_partition" and step.fault not in attached.hooks:
        try:
            check_partition(step.params)
        except ConfigError as error:
            return error.reason
    program = program_of(attached, step.fault, step.params)
    for target in split_targets(step.on):
        hosts, _count = possible_hosts(attached, target)
        if not hosts:
            return f"the target {target} is not available on this cluster"
        is_known = program in (None, "postgres", attached.manager_program)
        if not is_known and not any(program in attached.host(host).units for host in hosts):
            return f"{target} does not run {program}"
    return ""


def possible_hosts(attached: AttachedSpec, target: str) -> tuple[Sequence[str], int]:
    """Return the hosts that a target can resolve to, and how many of them it selects."""
    nodes, dcs = [node.name for node in attached.nodes], attached.dcs_hosts
    holders = [host.name for host in attached.hosts if host.virtual_addresses]
    choices: dict[str, tuple[Sequence[str], int]] = {
        **{name: ([name], 1) for name in attached.host_names},
        **dict.fromkeys(("primary", "one-standby", "sync-standby"), (nodes, 1)),
        "minority": (nodes, (len(nodes) - 1) // 2),
        "majority": (nodes, len(nodes) // 2 + 1),
        "all": (nodes, len(nodes)),
        "monitor": (attached.monitor_hosts, 1),
        "dcs-member": (dcs, 1),
        "dcs-majority": (dcs, len(dcs) // 2 + 1),
        "dcs-all": (dcs, len(dcs)),
        "entry-host": (holders or [host.name for host in attached.hosts], 1),
    }
    return choices.get(target, ((), 0))


def _active_with(step: PlannedInjection, plan: Sequence[PlannedInjection]) -> list[PlannedInjection]:
    """Return the steps, other than backend_terminate, that may be active just after `step` has begun."""

    def is_active(other: PlannedInjection) -> bool:
        if step.sequential:
            return other is step or other.heal == "end"
        return step.at_s < other.at_s + (math.inf if isinstance(other.heal, str) else other.heal)

    begun = (other for other in plan if other.at_s <= step.at_s)
    return [other for other in begun if other.fault != "backend_terminate" and is_active(other)]


def _beyond_limits(attached: AttachedSpec, steps: Sequence[PlannedInjection]) -> str:
    faults = [step for step in steps if step.fault != "switchover"]
    down = _most_down(attached, faults, [node.name for node in attached.nodes])
    if down > attached.limits.nodes:
        return f"{down} nodes would be down at the same time, but limits.nodes is {attached.limits.nodes}"
    on_dcs = [step for step in faults if takes_dcs_member(attached, step.fault, step.params)]
    return quorum_loss(attached, _most_down(attached, on_dcs, attached.dcs_hosts))


def _most_down(attached: AttachedSpec, steps: Sequence[PlannedInjection], among: Collection[str]) -> int:
    targets = {target for step in steps for target in split_targets(step.on)}
    choices = (possible_hosts(attached, target) for target in targets)
    return min(len(among), sum(min(count, len(set(hosts).intersection(among))) for hosts, count in choices))
