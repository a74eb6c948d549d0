"""The checks that ``outlast doctor --lab`` runs on a running cluster. Systems and services can add checks."""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.files import last_lines
from outlast._internal.lab.clusters import service_checks
from outlast._internal.lab.clusters.diagnosis import CheckState, Diagnosis, Examination, Problem, unseen
from outlast._internal.lab.hosts.residue import take_census
from outlast._internal.lab.interfaces.base import (
    Cluster,
    ClusterView,
    HasConsensus,
    HasLogs,
    HasPrimary,
    HasServers,
    NodeView,
    Promotable,
    Role,
)
from outlast._internal.lab.interfaces.maintenance import STATE as MAINTENANCE
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.safety import ExaminesItself
from outlast._internal.lab.interfaces.service import SERVICES

DISK_BYTES_MIN: Final = 64 * 1024 * 1024


STANDBY_ROLES: Final = (Role.STANDBY, Role.READ_ONLY)


async def examine(cluster: Cluster) -> list[Diagnosis]:
    """Run every check and return the diagnoses.

    A check that finds no problem is reported as ``ok``. A check that raises an exception is reported as ``unseen``
    (not checked).
    """
    if isinstance(cluster, ExaminesItself):
        return await cluster.examine()
    view = await cluster.view()
    diagnoses: list[Diagnosis] = []
    for name, examination in examinations(cluster.spec).items():
        try:
            problems = await examination(cluster, view)
        except Exception as error:  # noqa: BLE001 - each system's client has errors of its own
            problems = [
                (
                    CheckState.UNSEEN,
                    f"the check could not run: {str(error).strip()}",
                    "run outlast doctor again",
                )
            ]
        diagnoses += [Diagnosis(name, *problem) for problem in problems] or [
            Diagnosis(name, CheckState.OK, "no problems found")
        ]
    return diagnoses


def examinations(spec: ClusterSpec) -> dict[str, Examination]:
    """Return a cluster's checks by name. A system's or service's check overrides a common check of the same name."""
    found = {**EXAMINATIONS, **system(spec.system).examinations}
    for service in spec.services:
        found |= SERVICES[service.kind].examinations
    return {name: examination for name, examination in found.items() if examination is not None}


async def _ports(cluster: Cluster, _view: ClusterView) -> list[Problem]:
    """Report each published port on which none of the lab's processes is listening."""
    owners = _listeners()
    ours = {pid for pid, _ticks in take_census(cluster.lab.folder).processes}
    wrong: list[Problem] = []
    for port in cluster.lab.published.values():
        pids = owners.get(port.port, set())
        if pids & ours:
            continue
        if pids:
            who = ", ".join(f"{_program(pid)} (pid {pid})" for pid in sorted(pids))
            state = f"is in use by {who}"
            remedy = f"stop that process, or restart the lab with --set ports.{port.name}=PORT"
        else:
            state, remedy = "nothing listens on it", "restart the lab"
        problem = f"port {port.port} ({port.name}) is assigned to the lab, but {state}"
        wrong.append((CheckState.BAD, problem, remedy))
    return wrong


async def _consensus(cluster: Cluster, view: ClusterView) -> list[Problem]:
    """Report an unreachable pg_auto_failover monitor, unreachable consensus store members, or a lost quorum."""
    away = [node.name for node in view.nodes if node.role is Role.MONITOR and not node.healthy]
    if away:
        said = f"the monitor {away[0]} is unreachable: writes continue, but no standby can be promoted"
        return [
            (CheckState.BAD, said, f"check outlast logs {away[0]}; if a fault stopped it, run outlast heal")
        ]
    members = [node for node in view.nodes if node.role is Role.DCS]
    down = [node.name for node in members if not node.healthy]
    if not down:
        return []
    alive = len(members) - len(down)
    names = ", ".join(down)
    if alive * 2 <= len(members):
        said = (
            f"no quorum, so no standby can be promoted: {alive} of {len(members)} members are up (unreachable: "
            f"{names})"
        )
        return [
            (CheckState.BAD, said, f"check outlast logs {down[0]}; if a fault stopped it, run outlast heal")
        ]
    return [
        (
            CheckState.NOTE,
            f"{alive} of {len(members)} members are up, which is still a quorum (unreachable: {names})",
            f"outlast logs {down[0]}",
        )
    ]


async def _leader(cluster: Cluster, view: ClusterView) -> list[Problem]:
    """Report that no node accepts writes, or that no standby could be promoted."""
    if not isinstance(cluster, HasPrimary):
        return [(CheckState.OK, "not applicable: this system has no primary", None)]
    obstacles = await cluster.obstacles() if isinstance(cluster, Promotable) else {}
    standbys = [node.name for node in view.nodes if node.role in STANDBY_ROLES]
    why = "; ".join(f"{name}: {reason}" for name, reason in obstacles.items()) or "no reason was reported"
    if view.primary is None:
        holder = await _lock_holder(cluster)
        return [
            (
                CheckState.BAD,
                f"no node accepts writes; {holder}; {why}",
                "when a node is healthy, run outlast failover --to NODE",
            )
        ]
    if standbys and all(name in obstacles for name in standbys):
        return [
            (CheckState.BAD, f"failover is not possible: {why}", "check outlast status and outlast logs NODE")
        ]
    return []


async def _lock_holder(cluster: Cluster) -> str:
    if not isinstance(cluster, HasConsensus):
        return "this system has no leader lock"
    try:
        holder = await cluster.leader_record()
    except OSError:
        return "the consensus store is unreachable"
    return f"{holder} holds the leader key" if holder else "no node holds the leader key"


async def _nodes(cluster: Cluster, view: ClusterView) -> list[Problem]:
    """Report each node that is in maintenance mode, powered off, or not responding.

    The report for a node that does not respond quotes the end of its logs.
    """
    wrong: list[Problem] = []
    for node in view.nodes:
        if _answers(cluster, node) or (node.role not in (Role.PRIMARY, *STANDBY_ROLES)):
            continue
        if node.state == MAINTENANCE:
            wrong.append(
                (
                    CheckState.NOTE,
                    f"{node.name} is in maintenance mode",
                    f"outlast maintenance {node.name} off",
                )
            )
            continue
        host = cluster.lab.hosts.get(node.name)  # None while the node is being added or removed
        if host is None or not host.is_on:
            wrong.append((CheckState.BAD, f"host {node.name} is powered off", "outlast heal"))
            continue
        logs = cluster.log_files(node.name) if isinstance(cluster, HasLogs) else {}
        log_ends = "".join(
            f"\n--- {name} on {node.name}\n{last_lines(path, 4)}" for name, path in logs.items()
        )
        wrong.append(
            (
                CheckState.BAD,
                f"{node.name} is unhealthy (reported state: {node.state}){log_ends}",
                f"outlast logs {node.name}",
            )
        )
    return wrong


async def standbys_answer(cluster: Cluster, view: ClusterView) -> list[Problem]:
    """Report the replication check as "not checked" if a standby is unexpectedly silent or has no primary."""
    standbys = [node for node in view.nodes if node.role in STANDBY_ROLES]
    if view.primary is None:
        return (
            [unseen("there is no primary to query for replication status", "leader and failover")]
            if standbys
            else []
        )
    away = [node.name for node in standbys if not _answers(cluster, node) and node.state != MAINTENANCE]
    return [unseen(f"cannot reach {', '.join(away)}", "nodes run")] if away else []


def _answers(cluster: Cluster, node: NodeView) -> bool:
    """Return whether a node's server responds. An SQL server counts as responding only if it reports an LSN."""
    return node.lsn is not None or (node.healthy and not isinstance(cluster, HasServers))


async def _no_monitoring(_cluster: Cluster, _view: ClusterView) -> list[Problem]:
    return [(CheckState.OK, "not applicable: this lab has no monitoring", None)]


async def _disk(cluster: Cluster, _view: ClusterView) -> list[Problem]:
    """Report the lab's disk as full if it has less than ``DISK_BYTES_MIN`` free."""
    usage = shutil.disk_usage(cluster.lab.folder)
    if usage.free >= DISK_BYTES_MIN:
        return []
    said = (
        f"the disk that holds {cluster.lab.folder} is full: {usage.free // 1024**2:,} of {usage.total // 1024**2:,} "
        "MiB free"
    )
    return [
        (CheckState.BAD, said, "free up disk space; outlast ls runs lists stored runs that you could delete")
    ]


EXAMINATIONS: Final[Mapping[str, Examination | None]] = {
    "port conflict": _ports,
    "consensus store": _consensus,
    "leader and failover": _leader,
    "nodes run": _nodes,
    "replication": standbys_answer,
    "same data": None,
    "disk full": _disk,
    "archive": None,
    "services": service_checks.beside,
    "dashboard empty": _no_monitoring,
}
"""The checks that all systems share, in output order.

A None entry reserves a position in the output for a check that a system may supply.
"""


def _listeners() -> dict[int, set[int]]:
    """Map each TCP port that is listening on 127.0.0.1 or on all addresses to its visible pids. IPv4 only."""
    inodes: dict[str, int] = {}
    for line in Path("/proc/net/tcp").read_text().splitlines()[1:]:
        fields = line.split()
        address, port = fields[1].split(":")
        if fields[3] == "0A" and address in ("0100007F", "00000000"):  # LISTEN; proc_pid_net(5)
            inodes[f"socket:[{fields[9]}]"] = int(port, 16)
    pids_by_port: dict[int, set[int]] = {}
    for fds in Path("/proc").glob("[0-9]*/fd"):
        try:
            for entry in fds.iterdir():
                port_number = inodes.get(str(entry.readlink()))
                if port_number is not None:
                    pids_by_port.setdefault(port_number, set()).add(int(fds.parent.name))
        except OSError:
            continue  # the process has exited, or belongs to another user
    return pids_by_port


def _program(pid: int) -> str:
    try:
        return Path(f"/proc/{pid}/comm").read_text().strip()
    except OSError:
        return "a process"
