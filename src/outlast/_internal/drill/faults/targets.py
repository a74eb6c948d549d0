"""Resolves symbolic targets, such as ``primary`` and ``minority``, to actual hosts at injection time."""

from __future__ import annotations

import random
from collections.abc import Mapping

from outlast._internal.base.config import SYMBOLIC_TARGETS
from outlast._internal.base.config.drill import ENTRY_HOST, WATCHDOG_LEADER, WATCHDOG_STANDBY
from outlast._internal.base.config.target_lists import split_targets
from outlast._internal.base.config.zones import LINK, ZONE, zones_of
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, ConfigError
from outlast._internal.lab.clusters.zone_links import zone_hosts
from outlast._internal.lab.interfaces.base import Cluster, HasConsensus, HasMonitor, Role
from outlast._internal.lab.interfaces.sealed_hosts import HasEntryHost, HasSealedHosts


async def resolve(target: str, cluster: Cluster, rng: random.Random) -> tuple[str, ...]:
    """Return the hosts that a target currently refers to.

    Args:
        target: One target, or several separated by commas.
        rng: The random generator that picks hosts when several qualify.

    Raises:
        ConfigError: A name is neither a symbolic target nor a host in the lab.
        ClusterError: No such host exists at the moment. For example, there is no primary during an election.
    """
    hosts: list[str] = []
    for part in split_targets(target):
        hosts += await _resolve_one(part, cluster, rng, hosts)
    return tuple(dict.fromkeys(hosts))


async def _resolve_one(
    target: str, cluster: Cluster, rng: random.Random, taken: list[str]
) -> tuple[str, ...]:
    """Return the hosts of one target. A target that picks one host at random avoids the hosts in ``taken``."""
    if target.startswith((ZONE, LINK)):
        return _some(zone_hosts(cluster, zones_of(target, cluster.spec.zones)[0]), target)
    if target not in SYMBOLIC_TARGETS:
        if target not in cluster.lab.hosts:
            raise ConfigError(
                f"unknown target {target}: not a node or a symbolic target",
                hint=f"use a host ({', '.join(cluster.lab.hosts)}) or a symbolic target "
                f"({', '.join(SYMBOLIC_TARGETS)})",
            )
        return (target,)
    names = [node.name for node in cluster.spec.nodes]
    dcs = [member.name for member in cluster.spec.dcs]
    match target:
        case "all":
            return tuple(names)
        case "client":
            clients = tuple(name for name in cluster.lab.hosts if name.startswith("client-"))
            return _some(clients, target)
        case "minority":
            return tuple(sorted(rng.sample(names, (len(names) - 1) // 2))) or _some((), target)
        case "majority":
            return tuple(sorted(rng.sample(names, len(names) // 2 + 1)))
        case "dcs-member":
            free = [name for name in dcs if name not in taken]
            return _some(tuple(rng.sample(free, 1)) if free else (), target)
        case "dcs-majority":
            return _some(tuple(sorted(rng.sample(dcs, len(dcs) // 2 + 1))) if dcs else (), target)
        case "dcs-all":
            return _some(tuple(dcs), target)
        case "monitor":
            return _some(monitor_hosts(cluster), target)
        case "dcs-leader":
            leader = (
                await cluster.dcs_leader() if isinstance(cluster, HasConsensus | HasSealedHosts) else None
            )
            return _some((leader,) if leader else (), target)
    if target == ENTRY_HOST:
        holder = await cluster.entry_host() if isinstance(cluster, HasEntryHost) else None
        return _some((holder,) if holder else (), target)
    view = await cluster.view()
    if target == "primary":
        return _some((view.primary,) if view.primary else (), target)
    if target in (WATCHDOG_LEADER, WATCHDOG_STANDBY):
        balancers = [
            node.name
            for node in view.nodes
            if node.state == target and (target == WATCHDOG_LEADER or node.name not in taken)
        ]
        return _some(tuple(rng.sample(balancers, 1)) if balancers else (), target)
    standbys = [
        node for node in view.nodes if node.role in (Role.STANDBY, Role.READ_ONLY) and node.name not in taken
    ]
    # Prefer healthy standbys, then reachable ones, so that a standby that is already down is the last choice.
    # Reachability matters because no standby counts as healthy while there is no primary.
    up = [node for node in standbys if node.state != "unreachable"]
    standbys = [node for node in standbys if node.healthy] or up or standbys
    if target == "sync-standby":
        standbys = [node for node in standbys if node.sync in ("sync", "quorum")]
    return _some(tuple(rng.sample([node.name for node in standbys], 1)) if standbys else (), target)


def check_link_target(target: str, params: Mapping[str, JSON]) -> None:
    """Raise ConfigError if a fault cannot be applied to a ``link:a-b`` target. Other targets always pass.

    The link target sets the fault's ``peers`` parameter. So the fault must have a ``peers`` parameter, and the user
    must have left it at "all".
    """
    if not target.startswith(LINK):
        return
    if "peers" not in params:
        raise ConfigError(
            f"only network faults apply to {target}", hint="use zone:NAME to target the hosts in a zone"
        )
    if params["peers"] != "all":
        raise ConfigError(
            f"{target} already specifies both ends of the link", hint="remove the peers parameter"
        )


def aimed_params(target: str, params: Mapping[str, JSON], cluster: Cluster) -> Mapping[str, JSON]:
    """Return a fault's parameters, adjusted for its target. Raises ConfigError.

    The target ``link:a-b`` means the hosts in zone a, with ``peers`` set to zone b.
    """
    if not target.startswith(LINK):
        return params
    check_link_target(target, params)
    return {**params, "peers": ZONE + zones_of(target, cluster.spec.zones)[1]}


def monitor_hosts(cluster: Cluster) -> tuple[str, ...]:
    """Return the host of a cluster's monitor, or () if it has none."""
    if isinstance(cluster, HasMonitor):
        return (cluster.monitor_node,)
    return tuple(service.name for service in cluster.spec.services if service.kind == "monitor")


def _some(nodes: tuple[str, ...], target: str) -> tuple[str, ...]:
    if not nodes:
        raise ClusterError(f"the cluster currently has no {target}")
    return nodes
