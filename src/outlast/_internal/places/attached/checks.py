"""The read-only checks of ``outlast doctor --lab`` for an attached cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable
from typing import Final

import psycopg

from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.lab.clusters.diagnosis import CheckState, Diagnosis
from outlast._internal.lab.interfaces.base import HasLeaderRecord, NodeView, Role
from outlast._internal.places.attached.client_path import route_trouble, unit_trouble
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.consumer_warnings import decoding_caveats
from outlast._internal.places.attached.failover_checks import examine_failover
from outlast._internal.places.attached.host_facts import observe_nodes
from outlast._internal.places.attached.machines import Machines
from outlast._internal.places.attached.side_effects import examine_side_effects
from outlast._internal.places.attached.sync_mode import UNKNOWN, SyncReading
from outlast._internal.postgres.servers.foreign_cluster import HIDDEN, ForeignCluster, describe
from outlast._internal.postgres.servers.restricted_functions import PAUSED, RECEIVER, REPLICATION

MAY_LOOK: Final = "GRANT pg_monitor TO the user"


async def examine_attached(cluster: AttachedServers) -> list[Diagnosis]:
    """Check the servers, leadership, replication and settings. This reads no user table and writes nothing."""
    seen = await cluster.look()
    await cluster.refresh_sync(seen)
    refused = {name for server in seen if server.survey for name in server.survey.refused}
    found = describe(tuple(server.place for server in seen), seen, None)
    mine = [node for node in found.nodes if node.name in {server.name for server in seen}]
    silent = [
        Diagnosis("servers answer", CheckState.BAD, f"{server.name} at {server.place}: {server.error}")
        for server in seen
        if server.survey is None
    ]
    return [
        *(
            silent
            or [
                Diagnosis(
                    "servers answer", CheckState.OK, f"{len(seen)} of {len(seen)} servers are reachable"
                )
            ]
        ),
        *_replication(found, mine, refused),
        _sync(cluster.sync),
        await _leader(cluster, found),
        *await _client_path(cluster),
        _failover(found, mine, refused),
        await examine_side_effects(cluster),
        *await _logical_slots(cluster),
        # Leave out unreachable servers here, because the check "servers answer" above reports them.
        *_remarks(describe(found.asked, [server for server in seen if server.survey], None).remarks),
        *await _machines_and_failover(cluster),
    ]


async def _logical_slots(cluster: AttachedServers) -> list[Diagnosis]:
    try:
        return [
            Diagnosis("logical slots", CheckState.NOTE, caveat) for caveat in await decoding_caveats(cluster)
        ]
    except ClusterError:
        return []  # the other checks report a server that does not answer


async def _client_path(cluster: AttachedServers) -> list[Diagnosis]:
    """Check the clients' entry point and the systemd services of a cluster that was attached with ``ssh://``."""
    attached, found = cluster.attached, []
    if attached.hosts and attached.clients and not attached.client_machines:
        trouble = await route_trouble(cluster)
        state = CheckState.BAD if trouble else CheckState.OK
        found.append(Diagnosis("clients", state, trouble or "their entry point reaches the primary"))
    if trouble := await unit_trouble(attached):
        hint = "read the unit's log with journalctl -u; if you have retired it, attach the hosts again"
        found.append(Diagnosis("services", CheckState.BAD, trouble, hint))
    return found


async def _machines_and_failover(cluster: AttachedServers) -> list[Diagnosis]:
    machines = Machines(cluster.attached, cluster.lab.folder, cluster)
    nodes = [node.name for node in cluster.attached.nodes if node.via]
    try:
        agents = await asyncio.gather(*(_machine(machines, node) for node in nodes))
        reached = [node for node, agent in zip(nodes, agents, strict=True) if agent.state is CheckState.OK]
        hosts = await observe_nodes(machines, reached, node_count=len(cluster.attached.nodes))
    finally:
        await machines.close()
    return [*agents, *await examine_failover(cluster, hosts)]


async def _machine(machines: Machines, node: str) -> Diagnosis:
    """Start Outlast's remote agent on a node's machine. Report the agent's abilities and the clock offset."""
    what = f"machine of {node}"
    try:
        offset_s, error_s = await (await machines.agent(node)).clock_offset()
        facts = await machines.facts(node)
    except HostError as error:
        if isinstance(error.__cause__, psycopg.Error):
            return Diagnosis(what, CheckState.UNSEEN, "it answers, but is checked only while its server does")
        hint = "check the via, sudo and python settings in the cluster file"
        return Diagnosis(what, CheckState.UNSEEN, error.message, hint)
    can = (
        "can send signals and filter packets"
        if facts.net_admin
        else "can send signals but not filter packets (no CAP_NET_ADMIN)"
    )
    return Diagnosis(
        what, CheckState.OK, f"{can}; clock offset {offset_s * 1000:+.1f} ± {error_s * 1000:.1f} ms"
    )


def _replication(
    found: ForeignCluster, nodes: Iterable[NodeView], refused: Collection[str]
) -> list[Diagnosis]:
    if found.primary is None:
        return [Diagnosis("replication", CheckState.UNSEEN, f"not checked: {found.missing}", None)]
    wrong = [node for node in nodes if not node.healthy and node.state != "unreachable"]
    fine = Diagnosis("replication", CheckState.OK, "all reachable standbys are streaming")
    if not any(node.role is not Role.PRIMARY for node in found.nodes):
        fine = Diagnosis("replication", CheckState.NOTE, "no standby was found")
    elif PAUSED in refused:
        fine = Diagnosis(
            "replication",
            CheckState.UNSEEN,
            "the standbys are streaming, but this user cannot see whether they replay WAL",
        )
    remedy = None if RECEIVER in refused else MAY_LOOK
    return [
        Diagnosis("replication", CheckState.UNSEEN, f"not checked: {node.name} is {HIDDEN}", remedy)
        if node.state == HIDDEN
        else Diagnosis("replication", CheckState.BAD, f"{node.name} is {node.state}", None)
        for node in wrong
    ] or [fine]


def _sync(reading: SyncReading) -> Diagnosis:
    state = (
        CheckState.UNSEEN if reading.mode == UNKNOWN else CheckState.NOTE if reading.caveat else CheckState.OK
    )
    return Diagnosis("sync", state, str(reading))


async def _leader(cluster: AttachedServers, found: ForeignCluster) -> Diagnosis:
    """Check that the writable node is the one that the manager reports as the leader."""
    what, manager = "leader", cluster.attached.manager_name
    if found.primary is None:
        return Diagnosis(what, CheckState.BAD, "no node accepts writes")
    if not isinstance(cluster, HasLeaderRecord):
        return Diagnosis(
            what, CheckState.NOTE, f"{found.primary} is the primary; the cluster file names no manager to ask"
        )
    try:
        leader = await cluster.leader_record()
    except OSError as error:
        return Diagnosis(
            what,
            CheckState.UNSEEN,
            f"not checked: {error}",
            f"correct the api or monitor setting for {manager} in the cluster file",
        )
    if leader != found.primary:
        said = f"{found.primary} accepts writes, but {manager} reports {leader} as the leader"
        return Diagnosis(what, CheckState.BAD, said)
    return Diagnosis(what, CheckState.OK, f"{leader} accepts writes, and {manager} reports it as the leader")


def _failover(found: ForeignCluster, nodes: Iterable[NodeView], refused: Collection[str]) -> Diagnosis:
    loss = found.failover
    if loss.to is None:
        if found.primary is None or REPLICATION in refused:
            return Diagnosis("failover", CheckState.UNSEEN, loss.why)
        if RECEIVER in refused and any(node.state == HIDDEN for node in nodes):
            return Diagnosis(
                "failover", CheckState.UNSEEN, "this user cannot see the replication state of the standbys"
            )
        return Diagnosis("failover", CheckState.NOTE, loss.why)
    if loss.acked_safe:
        return Diagnosis(
            "failover", CheckState.OK, f"a failover to {loss.to} would lose no committed writes: {loss.why}"
        )
    return Diagnosis(
        "failover", CheckState.NOTE, f"a failover to {loss.to} could lose committed writes: {loss.why}"
    )


def _remarks(remarks: Iterable[str]) -> list[Diagnosis]:
    return [Diagnosis("settings", CheckState.NOTE, remark) for remark in remarks] or [
        Diagnosis("settings", CheckState.OK, "no problems found")
    ]
