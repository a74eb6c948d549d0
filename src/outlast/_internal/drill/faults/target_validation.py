"""Validates a fault's target and parameters against a cluster, without contacting any host.

Drills, ``outlast inject``, the live page and the API all use this module. ``targets.py`` resolves a target to
actual hosts at injection time.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.base.config import SYMBOLIC_TARGETS, ClusterSpec
from outlast._internal.base.config.document import did_you_mean
from outlast._internal.base.config.drill import WATCHDOG_STANDBY
from outlast._internal.base.config.target_lists import DRAWN, split_targets
from outlast._internal.base.config.zones import LINK, ZONE, zone_targets, zones_of
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, UnavailableError, UnsuitableError
from outlast._internal.drill.faults.base import Fault, Mechanism
from outlast._internal.drill.faults.network.net_fault import CLIENT_PREFIX
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.drill.faults.targets import aimed_params, monitor_hosts
from outlast._internal.lab.interfaces.base import Cluster, HasConsensus, Role
from outlast._internal.lab.interfaces.registry import SYSTEMS, is_external, system
from outlast._internal.lab.interfaces.service import SERVICES

_NOT_THE_LEADER: Final = ("one-standby", "sync-standby", WATCHDOG_STANDBY)
_EXAMPLES: Final = {
    Scope.PRIMARY: "primary",
    Scope.STANDBY: "one-standby",
    Scope.DCS: "dcs-leader",
}


@dataclass(frozen=True, slots=True)
class Candidates:
    """The hosts that one target could resolve to.

    Attributes:
        count: How many of ``hosts`` the target selects.
        kinds: The kinds of host that the target can select, such as a primary or a standby. The fault must support
            every item of this tuple. An item may be a union of several ``Scope`` flags, for example for a named
            host whose role can change before the injection. The fault then needs to support only one of those
            flags.
    """

    target: str
    hosts: tuple[str, ...]
    count: int
    kinds: tuple[Scope, ...]


def check_injection(
    kind: Fault, on: str, params: Mapping[str, JSON], cluster: Cluster, *, primary: str | None = None
) -> list[Candidates]:
    """Reject an injection that can never work as requested, and return the candidates for each target.

    Args:
        kind: The fault, in the variant that this cluster uses.
        on: One target, or several separated by commas.
        params: The fault's parameters, with defaults filled in.
        cluster: The cluster, which need not have been started.
        primary: The node that will be the primary at injection time, if that is known.

    Raises:
        UnavailableError: The cluster or this machine does not support the fault at all.
        UnsuitableError: The target or a parameter is unsuitable. The error's key is ``on`` or ``params``.
    """
    if (reason := kind.unavailable_reason(cluster)) is not None:
        raise UnavailableError(f"cannot inject the fault {kind.name}: {reason}")
    found = [_candidates(target, cluster, primary) for target in split_targets(on)]
    selections = list(_selections(found))
    if not selections:
        raise UnsuitableError(
            f"the cluster has too few hosts for the target {on}",
            key="on",
            hint="add nodes, or target fewer hosts",
        )
    if on != params.get("to"):  # a switchover may name its new primary as the target
        _check_scope(kind, found, cluster)
    if primary is not None and params.get("to") == primary:
        raise UnsuitableError(
            f"invalid value for 'to': {primary} is already the primary",
            key="params",
            hint="specify a standby",
        )
    refusals = []
    for hosts in selections:
        try:
            kind.check_hosts(cluster, hosts, aimed_params(on, params, cluster))
        except ConfigError as error:
            refusals.append(error)
        else:
            return found
    raise UnsuitableError(refusals[0].reason, key="params", hint=refusals[0].hint)


def _check_scope(kind: Fault, found: Sequence[Candidates], cluster: Cluster) -> None:
    scope = kind.scope_in(cluster)
    example = next((name for kinds, name in _EXAMPLES.items() if kinds in scope), kind.on)
    for candidates in found:
        for wrong in (kinds for kinds in candidates.kinds if not kinds & scope):
            is_dcs_disk = wrong is Scope.DCS and kind.mechanism is Mechanism.DISK
            verb = "is" if len(candidates.kinds) == 1 else "can include"
            raise UnsuitableError(
                f"{kind.name} applies only to {scope.describe()}, but {candidates.target} {verb} {wrong.describe()}",
                key="on",
                hint=(is_dcs_disk and system(cluster.spec.system).dcs_disk_hint)
                or f"use a target such as {example}",
            )
    if scope is Scope.PRIMARY and sum(candidates.count for candidates in found) > 1:
        raise UnsuitableError(
            f"{kind.name} applies only to the primary", key="on", hint="use the target primary"
        )


def _selections(found: Sequence[Candidates]) -> Iterator[tuple[str, ...]]:
    """Yield some of the host sets that the targets could resolve to together, but not every combination.

    For the n-th set, each target picks from its list of candidate hosts starting at position n.
    """
    for turn in range(max(len(candidates.hosts) for candidates in found)):
        chosen: list[str] = []
        for candidates in found:
            start = turn % len(candidates.hosts)
            hosts = [*candidates.hosts[start:], *candidates.hosts[:start]]
            if candidates.target in _NOT_THE_LEADER:
                hosts = hosts[1:]
            if candidates.target in DRAWN and not (hosts := [host for host in hosts if host not in chosen]):
                break
            chosen += hosts[: candidates.count]
        else:
            yield tuple(dict.fromkeys(chosen))


def _candidates(target: str, cluster: Cluster, primary: str | None) -> Candidates:
    spec = cluster.spec
    if target in SYMBOLIC_TARGETS:
        found, needs = _symbolic(target, cluster)
        if not found.hosts or not found.count:
            raise UnsuitableError(
                f"this {spec.system} cluster has no {target}",
                key="on",
                hint=f"this target requires {needs or _needs(target)}",
            )
        return found
    if target.startswith((ZONE, LINK)):
        try:
            members = spec.zones[zones_of(target, spec.zones)[0]]
        except ConfigError as error:
            raise UnsuitableError(error.reason, key="on", hint=error.hint) from error
        hosts = tuple(name for name in members if name in cluster.lab.hosts)
    else:
        hosts = (target,) if target in cluster.lab.hosts else ()
    if not hosts:
        if target.startswith((ZONE, LINK)) or any(member.name == target for member in spec.members()):
            raise UnsuitableError(
                f"{target} is not running in this lab", key="on", hint="run `outlast doctor` to see why"
            )
        hint = did_you_mean(target, (*SYMBOLIC_TARGETS, *cluster.lab.hosts, *zone_targets(spec.zones)))
        raise UnsuitableError(
            f"unknown target {target}: not a node or a symbolic target", key="on", hint=hint
        )
    return Candidates(target, hosts, len(hosts), tuple(_kind_of(host, spec, primary) for host in hosts))


def _symbolic(target: str, cluster: Cluster) -> tuple[Candidates, str]:
    """Return the candidates for a symbolic target, such as ``one-standby``, and a phrase for an error hint.

    If this cluster has no such target, the candidates have no hosts or a count of 0. The phrase says what the
    cluster would need, such as "at least two nodes". It is "" for a target that only some systems have, such as
    ``monitor``; ``_needs`` supplies the phrase for those.
    """
    spec = cluster.spec
    nodes = tuple(node.name for node in spec.nodes)
    dcs = tuple(member.name for member in spec.dcs)
    roles = (Scope.PRIMARY, Scope.STANDBY)[: len(nodes)]
    standby = Candidates(target, nodes if len(nodes) > 1 else (), 1, (Scope.STANDBY,))
    match target:
        case "primary":
            return Candidates(target, nodes, 1, (Scope.PRIMARY,)), "a node"
        case "one-standby":
            return standby, "at least two nodes: use --set nodes=3"
        case "sync-standby":
            may_have = system(spec.system).may_be_synchronous(spec)
            found = standby if may_have else replace(standby, hosts=())
            return found, "a standby and synchronous replication: use --set sync=on"
        case "minority" | "majority" | "all":
            count = {"minority": (len(nodes) - 1) // 2, "majority": len(nodes) // 2 + 1}.get(
                target, len(nodes)
            )
            return Candidates(target, nodes, count, roles), "at least three nodes: use --set nodes=3"
        case "dcs-leader" if not dcs and isinstance(cluster, HasConsensus) and not is_external(spec):
            return Candidates(target, nodes, 1, (Scope.PRIMARY,)), "a node"  # the nodes are their own DCS
        case "dcs-leader" | "dcs-member" | "dcs-majority" | "dcs-all":
            count = {"dcs-majority": len(dcs) // 2 + 1, "dcs-all": len(dcs)}.get(target, 1)
            return Candidates(target, dcs, count, (Scope.DCS,)), ""
        case "monitor":
            return Candidates(target, monitor_hosts(cluster), 1, (Scope.MONITOR,)), ""
        case "client":
            clients = tuple(name for name in cluster.lab.hosts if name.startswith(CLIENT_PREFIX))
            return Candidates(
                target, clients, len(clients), (Scope.CLIENT,)
            ), "a workload that runs inside the lab"
    hosts = system(spec.system).target_hosts(spec, target)
    return Candidates(target, hosts, 1, (Scope.SERVICE,)), ""


def _needs(target: str) -> str:
    """Return a phrase for an error hint that says what a cluster needs in order to have ``target``.

    The phrase comes from the first registered system that lists the target in its ``target_needs``.
    """
    offers = (kind.target_needs.get(target) for kind in SYSTEMS.values())
    return next(filter(None, offers), "a different system")


def _kind_of(host: str, spec: ClusterSpec, primary: str | None) -> Scope:
    dcs = Scope.DCS if any(member.name == host for member in spec.dcs) else Scope(0)
    for node in spec.nodes:
        if node.name == host:
            if host == primary or len(spec.nodes) == 1:
                return Scope.PRIMARY | dcs
            return (Scope.STANDBY if primary or node.role == "read-only" else Scope.NODES) | dcs
    if dcs:
        return dcs
    if any(service.name == host and SERVICES[service.kind].role is Role.MONITOR for service in spec.services):
        return Scope.MONITOR
    return Scope.CLIENT if host.startswith(CLIENT_PREFIX) else Scope.SERVICE
