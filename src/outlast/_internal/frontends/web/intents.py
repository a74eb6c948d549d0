"""Describes what each action in the web interface would do, and builds the command that performs it."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from outlast._internal.base.config import (
    drill_names,
    preset_names,
    split_overrides,
)
from outlast._internal.base.config.loader import load_drill_to_run
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, OutlastError, UnavailableError
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import Fault, with_defaults
from outlast._internal.drill.faults.registry import fault, faults
from outlast._internal.drill.faults.target_validation import check_injection
from outlast._internal.drill.faults.targets import check_link_target, resolve
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.experiments.single_drill import requested_cluster
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.interfaces.base import Cluster, HasPrimary, Switchable
from outlast._internal.lab.interfaces.safety import adapted


@dataclass(frozen=True, slots=True)
class Intent:
    """An action that can be previewed or started.

    Attributes:
        what: A short label, such as ``switchover``.
        lab: The lab to act on, or "" if the command creates its own.
        words: The arguments of the ``outlast`` command.
        says: Sentences that describe the action to the user.
        harm: Whether the action disrupts a running cluster. A switchover does not count.
    """

    what: str
    lab: str
    words: tuple[str, ...]
    says: tuple[str, ...]
    harm: bool = False


async def switchover_intent(lab: str, target: str | None) -> Intent:
    """Describe a switchover and build its command. Raises OutlastError if the system does not support one."""
    cluster = _switchable(lab, "switchover", target)
    primary = await cluster.primary() if isinstance(cluster, HasPrimary) else None
    to = target or "an automatically chosen standby"
    says = (
        f"Switches the primary role from {primary} to {to}."
        if primary
        else f"The cluster has no primary. Requests a switchover to {to}.",
        "Writes usually pause for a few seconds. No committed write is lost.",
    )
    arguments = ("switchover", *_to(target), f"--lab={lab}")
    return Intent("switchover", lab, arguments, says)


async def failover_intent(lab: str, target: str | None) -> Intent:
    cluster = _switchable(lab, "failover", target)
    primary = await cluster.primary() if isinstance(cluster, HasPrimary) else None
    says = [
        f"Promotes {target or 'an automatically chosen standby'}, even if {primary or 'the primary'} is healthy.",
        "Connections to the old primary are dropped.",
    ]
    if cluster.spec.sync == "off":
        says.append("Replication is asynchronous, so commits that have not reached the standby will be lost.")
    return Intent("failover", lab, ("failover", *_to(target), f"--lab={lab}"), tuple(says), harm=True)


async def injection_intent(lab: str, name: str, on: str, params: Mapping[str, JSON]) -> Intent:
    """Describe a fault injection and build its command. The description names the hosts that ``on`` selects now."""
    cluster = lookup.attach(lab, lookup.LOOK)
    kind = adapted(fault(name), cluster)
    given = with_defaults(kind, params)
    check_link_target(on, given)
    check_injection(kind, on, given, cluster)
    try:
        hit = ", ".join(await resolve(on, cluster, random.Random(0)))
        chosen = on if hit == on else f"{on} (currently {hit})"
        if on in (
            "one-standby",
            "sync-standby",
            "minority",
            "majority",
            "dcs-member",
            "dcs-majority",
            "watchdog-standby",
        ):
            chosen = f"{on} (chosen at random, for example {hit})"
    except OutlastError as error:
        chosen = f"{on} ({error.message})"
    shown = ", ".join(f"{key}={value}" for key, value in given.items() if value not in (None, ""))
    if lookup.is_attached(lab):
        healing = "The fault is healed after 30 seconds."
    elif kind.lasts:
        healing = "The fault stays active until you heal it."
    else:
        healing = "This is a one-time fault. Heal it to repair any remaining effects."
    says = (
        f"{name}: {kind.about}",
        f"Target: {chosen}" + (f". Parameters: {shown}." if shown else "."),
        healing,
    )
    sets = tuple(f"--set={key}={_word(value)}" for key, value in params.items())
    return Intent(
        f"inject {name}", lab, ("inject", f"--on={on}", f"--lab={lab}", *sets, "--", name), says, harm=True
    )


async def healing_intent(lab: str) -> Intent:
    """Describe the healing of all active faults, and build the command that does it."""
    cluster = lookup.attach(lab, lookup.LOOK)
    open_ = [
        f"{entry.injection.fault} on {', '.join(entry.injection.targets)}"
        for entry in journal.entries(cluster.lab)
    ]
    says = (
        f"Heals {'; '.join(open_)}." if open_ else "There are no active faults.",
        "Then waits up to a minute for the cluster to become healthy.",
    )
    return Intent("heal", lab, ("heal", f"--lab={lab}"), says)


def drill_intent(
    name: str, lab: str | None, system: str | None, sets: Sequence[str], seed: int | None
) -> Intent:
    """Describe a drill and build the command that runs it: on ``lab``, or on a temporary lab if ``lab`` is None."""
    if name not in drill_names():
        raise ConfigError(f"unknown drill {name}", hint="list the drills with GET /api/v1/drills")
    if system is not None and system not in preset_names():
        raise ConfigError(f"unknown preset {system}", hint=f"choose one of: {', '.join(preset_names())}")
    for_cluster, for_drill = split_overrides(list(sets))
    drill = load_drill_to_run(name, for_drill)
    if lab is not None:
        where = f"Uses the running lab {lookup.attach(lab, 'load').lab.name} and leaves it running."
    else:
        spec = requested_cluster(drill, RunRequest(0, system=system, overrides=for_cluster))
        shape = f"{spec.system}, {len(spec.nodes)} nodes, sync={spec.sync}"
        where = f"Creates a temporary lab ({shape}) and removes it afterwards."
    steps = [
        f"{step.fault or step.action} on {step.on or 'primary'} "
        f"at {step.at_s:g} s{f', then every {step.every_s:g} s' if step.every_s else ''}"
        for step in drill.timeline
    ]
    loads = ", ".join(drill.workload)
    length = "until the cluster has recovered, for at most" if drill.until == "recovered" else "for"
    says = (
        f"{drill.title}.",
        where,
        f"Runs the workload ({loads}) {length} {drill.duration_s:g} s.",
        f"Schedule: {'; '.join(steps)}." if steps else "No faults are injected.",
        "Finally, heals all faults, reads the data back and gives a verdict.",
    )
    arguments = ["drill"]
    arguments += [f"--lab={lab}"] if lab is not None else []
    arguments += [f"--system={system}"] if system is not None else []
    arguments += [f"--seed={seed}"] if seed is not None else []
    arguments += [f"--set={override}" for override in sets]
    return Intent(f"drill {name}", lab or "", (*arguments, "--", name), says, harm=lab is not None)


def fault_documents(lab: str) -> list[dict[str, JSON]]:
    """Describe each fault's parameters and default target. If the lab does not support a fault, give the reason."""
    cluster = lookup.attach(lab, lookup.LOOK)
    return [_fault_document(adapted(kind, cluster), cluster) for kind in faults()]


def _fault_document(kind: Fault, cluster: Cluster) -> dict[str, JSON]:
    reason = kind.unavailable_reason(cluster)
    return {
        "name": kind.name,
        "about": kind.about,
        "available": reason is None,
        "reason": reason,
        "on": kind.on,
        "params": [
            {"name": param.name, "default": param.default, "unit": param.unit, "about": param.about}
            for param in kind.params
        ],
    }


def _switchable(lab: str, act: str, target: str | None) -> Cluster:
    cluster = lookup.attach(lab, act)
    if not isinstance(cluster, Switchable):
        raise UnavailableError(f"{cluster.spec.system} does not support manual switchover or failover")
    if target is not None and target not in {node.name for node in cluster.spec.nodes}:
        raise ConfigError(f"unknown node {target!r}", key="target")
    return cluster


def _to(target: str | None) -> tuple[str, ...]:
    return () if target is None else (f"--to={target}",)


def _word(value: JSON) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)
