"""Sorts a project's servers into clusters, and picks the one to import."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from outlast._internal.base.config.importers.base import shown
from outlast._internal.deployment.compose.purpose import SERVER, Classified
from outlast._internal.deployment.compose.roles import MANAGED
from outlast._internal.translate.draft import Draft

_UNSUPPORTED: Final = {
    "Stolon": r"stolon|STKEEPER_",
    "Spock": r"pgedge|\bspock\b",
    "pglogical": r"pglogical",
    "BDR": r"\bbdr\b|\bpgd\b",
    "Bucardo": r"bucardo",
    "Citus without a failover manager": r"\bcitus\b",
    "Pacemaker": r"pacemaker|corosync",
    "EDB Failover Manager": r"\befm\b",
}


def select_cluster(members: Sequence[Classified], draft: Draft) -> list[Classified]:
    """Return the nodes of the cluster to import, and note why other servers are left out.

    Raises ConfigError if there are several clusters and ``--cluster`` names none of them.
    """
    servers = [member for member in members if member.purpose == SERVER and member.role.kind == "node"]
    for member in servers:
        if member.role.excluded:
            draft.leave_out(member.container.at, member.role.excluded)
            draft.warn(
                member.container.at, f"{member.container.name} was not imported: {member.role.excluded}"
            )
    groups = _groups([member for member in servers if not member.role.excluded])
    clusters = {
        name: group for name, group in groups.items() if len(group) > 1 or group[0].role.strength >= MANAGED
    }
    if not groups:
        return []
    if draft.options.cluster in groups:
        clusters = groups
    if not clusters and len(groups) > 1:
        if draft.options.system and not draft.options.cluster:
            draft.warn(
                servers[0].container.at,
                "no replication between the servers was detected; they are treated as one cluster because of --system",
            )
            return [group[0] for group in groups.values()]
        _refuse_independent(groups, draft)
    chosen = groups[
        draft.select({name: group[0].container.at for name, group in (clusters or groups).items()})
    ]
    _find_unsupported(chosen, draft)
    for name, group in groups.items():
        if group is chosen:
            continue
        for member in group:
            draft.leave_out(
                member.container.at,
                f"this server belongs to {shown(name)}, not to this cluster",
                harmless=True,
            )
            if name not in clusters and member.role.cluster != member.container.name and not draft.selected:
                draft.warn(
                    member.container.at,
                    f"{member.container.name} was not imported: it appears to be a standby outside the cluster",
                )
    return chosen


def _groups(nodes: Sequence[Classified]) -> dict[str, list[Classified]]:
    """Group the nodes by cluster.

    A node's configuration may name no cluster. If the other nodes of the same system (such as Patroni) name exactly
    one cluster, the node joins that cluster.
    """
    groups: dict[tuple[str, str], list[Classified]] = {}
    for member in nodes:
        stated = {other.role.cluster for other in nodes if other.system == member.system} - {""}
        cluster = member.role.cluster or (stated.pop() if len(stated) == 1 else "")
        groups.setdefault((member.system, cluster), []).append(member)
    names = [cluster for _, cluster in groups]
    return {
        cluster if cluster and names.count(cluster) == 1 else group[0].container.name: group
        for (_, cluster), group in groups.items()
    }


def _refuse_independent(groups: dict[str, list[Classified]], draft: Draft) -> None:
    servers = [group[0] for group in groups.values()]
    _find_unsupported(servers, draft)
    found = "".join(f"; they use {name}, which labs do not support" for name in draft.unsupported)
    raise servers[1].container.at.error(
        f"no physical replication was detected between the servers {', '.join(groups)}{found}",
        hint="import one of them with --cluster NAME; if they form one cluster, specify its cluster manager with "
        "--system",
    )


def _find_unsupported(nodes: Sequence[Classified], draft: Draft) -> None:
    for member in nodes:
        container = member.container
        words = " ".join([container.labels, *container.env, *(script.text for script in container.startup)])
        for name, pattern in _UNSUPPORTED.items():
            if member.role.strength < MANAGED and re.search(pattern, words):
                draft.unsupported_manager(name, container.at)
