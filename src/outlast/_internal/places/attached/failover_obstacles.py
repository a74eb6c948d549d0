"""Decides which of the problems on the nodes' machines would prevent a failover to a given standby."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Final

from outlast._internal.deployment.facts.model import ObservedHost, unobserved_line
from outlast._internal.deployment.facts.problem import FactProblem
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.host_facts import NodeHosts, observe_nodes
from outlast._internal.places.attached.machines import Machines
from outlast._internal.places.attached.spec import DCS_PROGRAMS, AttachedNode

LOG: Final = logging.getLogger("outlast.plugins.attached")

_TESTED_BEFORE_EACH_FAULT: Final = ("server-stopped", "standby-not-streaming", "replay-paused")
"""The problems to ignore here, because the standbys are tested for them again just before each fault."""
_NEEDED_ON_A_NEW_PRIMARY: Final = ("patroni", "repmgrd", "pg_autoctl", "pgbouncer")


async def observe_once(cluster: AttachedServers) -> bool:
    """Inspect the nodes' machines unless ``cluster.node_hosts`` is already set. Return whether they were inspected.

    Nothing is inspected during a fault, because the fault would be mistaken for a problem. Each run and each
    command inspects the machines again. The exception is an assessment, which passes on an earlier run's result in
    ``cluster.sound_hosts`` if that result had no errors.
    """
    cluster.node_hosts = cluster.node_hosts or cluster.sound_hosts
    nodes = [node.name for node in cluster.attached.nodes if node.via]
    if not nodes or cluster.node_hosts is not None or cluster.machines.broken:
        return False
    # The cluster's own agents (Outlast's helper processes on the machines) belong to a drill's session. A switchover
    # has no such session, so start separate agents.
    machines = Machines(cluster.attached, cluster.lab.folder, cluster)
    try:
        found = await observe_nodes(machines, nodes, node_count=len(cluster.attached.nodes))
    finally:
        await machines.close()
    if found.unchecked:
        reasons = unobserved_line({node: [reason] for node, reason in sorted(found.unchecked.items())})
        LOG.warning("note: hosts were not checked for problems that prevent a failover: %s", reasons)
    cluster.node_hosts = found
    return True


def obstacles(
    found: NodeHosts, primary: str, standby: AttachedNode, *, loses_host: bool
) -> Sequence[FactProblem]:
    """Return the errors that would keep a standby from taking over and serving clients.

    Args:
        loses_host: Whether the fault takes down the primary's whole machine, including its other services.
    """

    def is_obstacle(problem: FactProblem) -> bool:
        words = problem.words
        match problem.rule:
            case "port-blocked" if words["program"] in DCS_PROGRAMS:
                return problem.host == standby.name and words["other"] != primary
            case "login-refused" if words["purpose"] == "monitoring":
                return problem.host == standby.name
            case "port-blocked" | "login-refused":
                return words["other"] == standby.name
            case "haproxy-route-disabled" | "pgpool-route-disabled":
                return str(words["name"]).rpartition("/")[2] in (standby.name, standby.host, standby.address)
            case "manager-paused" if words["manager"] == "patroni":
                return True
            case "dcs-members-down":
                return loses_host and problem.host == primary and _is_in_majority(found.hosts[primary])
        return problem.host == standby.name and _disables_its_host(problem, found.hosts[problem.host])

    return [problem for problem in found.problems if problem.is_error and is_obstacle(problem)]


def _is_in_majority(host: ObservedHost) -> bool:
    return host.quorum is not None and host.quorum.reachable > host.quorum.members // 2


def _disables_its_host(problem: FactProblem, host: ObservedHost) -> bool:
    words = problem.words
    match problem.rule:
        case "service-stopped":
            programs = (unit.program for unit in host.units if unit.name == words["unit"])
            return any(program in _NEEDED_ON_A_NEW_PRIMARY for program in programs)
        case "pgbouncer-route-disabled" | "pooler-users-differ":
            return True
        case "cannot-run" | "cannot-sudo" | "cannot-ssh" if words["program"] == "postgres":
            # Only restore_command affects a takeover. The server's other commands only maintain the archive.
            return words["needed_by"] == "restore_command"
    return problem.bars_promotion and problem.rule not in _TESTED_BEFORE_EACH_FAULT
