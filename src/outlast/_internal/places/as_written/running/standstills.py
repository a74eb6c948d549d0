"""Recognises the states in which a manager waits for an operator by design, and chooses the steps that end them."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.base.wording import joined
from outlast._internal.lab.interfaces.standstill import Standstill, WayOut
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.running.cluster import StackCluster, summary_of
from outlast._internal.places.as_written.steps import standstills as steps

_NO_PROMOTION: Final = {
    "repmgr": "repmgrd replaces only a primary that it saw fail, and only with a majority",
    "pgpool": "Pgpool-II fails over only to an attached standby, at the moment when the primary fails",
    "streaming": "no manager promotes a standby",
}


async def find_way_out(cluster: StackCluster, standstill: Standstill) -> WayOut | None:
    """Implement ``EndsStandstills.way_out``."""
    manager = cluster.facts["manager"]
    if manager not in ("patroni", "pg_auto_failover"):
        return await _of_plain_servers(cluster, standstill)
    # These managers start the servers, so they need no operator once the last primary is back.
    if (
        standstill.running_primary
        or standstill.last_primary not in standstill.away
        or not standstill.candidate
    ):
        return None
    if manager == "patroni":
        return await _of_patroni(cluster, standstill)
    return await _of_monitor(cluster, standstill)


async def _of_patroni(cluster: StackCluster, standstill: Standstill) -> WayOut | None:
    node = standstill.candidate
    done = await cluster.patronictl(node, "list", "--format", "json")
    try:
        roles = {member["Member"]: member["Role"] for member in json.loads(done.stdout)}
    except (ValueError, KeyError, TypeError) as error:
        raise ClusterError(f"patronictl on {node} cannot read the DCS: {summary_of(done)}") from error
    own = [roles.get(cluster.facts["hosts"][name]["member"]) for name in standstill.standbys]
    has_leader = not {"Leader", "Promoted"}.isdisjoint(roles.values())
    if None in own or has_leader or not {"Sync Standby", "Quorum Standby"}.isdisjoint(own):
        return None
    if cluster.spec.sync != "off":
        cause = "Patroni promotes only a synchronous standby, and every standby had left the synchronous set"
    elif _is_held_back(cluster, node):
        cause = f"{node} is further behind than maximum_lag_on_failover or check_timeline allows"
    else:
        return None
    return WayOut(cause, steps.patroni_failover(stack_of(cluster.spec), node), node)


def _is_held_back(cluster: StackCluster, node: str) -> bool:
    """Return whether Patroni has refused to promote a node because of its lag or its timeline."""
    log = cluster.log_files(node).get("patroni")
    last_lines = log.read_text(errors="replace").splitlines()[-20:] if log else []
    return any(
        "exceeds maximum replication lag" in line or "is behind last known" in line for line in last_lines
    )


async def _of_monitor(cluster: StackCluster, standstill: Standstill) -> WayOut | None:
    for host in (cluster.facts["monitor"]["host"], *standstill.standbys):
        if not await cluster.process_ids(host, "pg_autoctl"):
            return None
    found = steps.drop_keeper(stack_of(cluster.spec), standstill.last_primary)
    cause = "the monitor promotes no standby that was unhealthy when the primary was lost"
    return WayOut(cause, found, standstill.candidate, drops_primary=True)


async def _is_pgpool_missing(cluster: StackCluster, standstill: Standstill) -> bool:
    """Return whether a Pgpool-II has not come back. One that runs may not answer while it searches for a primary."""
    for host in cluster.facts["hosts"].keys() - set(standstill.away):
        if "pgpool" in cluster.services(host) and not await cluster.process_ids(host, "pgpool"):
            return True
    return False


async def _detached(cluster: StackCluster, nodes: Sequence[str]) -> Sequence[str]:
    try:
        return await cluster.runbook().detached(nodes)
    except ClusterError as error:
        raise ClusterError("Pgpool-II runs, but does not say which nodes it uses") from error


async def _of_plain_servers(cluster: StackCluster, standstill: Standstill) -> WayOut | None:
    """Return the way out under repmgr, Pgpool-II or no manager, none of which starts a server."""
    stack, primary = stack_of(cluster.spec), standstill.last_primary
    is_lost = primary in standstill.away
    if (is_lost and not standstill.candidate) or await _is_pgpool_missing(cluster, standstill):
        return None
    present = [*standstill.standbys, *([] if is_lost else [primary])]
    stopped = [node for node in present if await cluster.awaits_operator(node)]
    causes, found = [], steps.start_servers(stack, stopped)
    if stopped:
        causes.append(f"nothing starts PostgreSQL on {joined(stopped)}")
    if is_lost:
        primary = standstill.candidate
        causes.append(_NO_PROMOTION[cluster.facts["manager"]])
        found += steps.promote(stack, primary, [node for node in present if node != primary])
    elif not stopped and (detached := await _detached(cluster, present)):
        causes.append(f"Pgpool-II does not attach {joined(detached)} again")
    if not causes:
        return None
    found = (
        *steps.stop_pgpool(stack, standstill.away),
        *found,
        *steps.start_pgpool(stack, present, standstill.away),
    )
    return WayOut(", and ".join(causes), found, primary if is_lost else "")
