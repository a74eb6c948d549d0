"""Inspects an external PostgreSQL cluster: its roles, its replication lag, and what a failover would lose now.

The inspection is read-only and injects no faults. It queries each server in the connection string, and may query the
servers that those replicate to or from. A standby that is not queried directly is shown as its primary reports
it. libpq reads passwords from the environment or a password file, and they are never printed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.interfaces.base import ClusterView, NodeView, Role
from outlast._internal.postgres.servers.failover_cost import WAITED_FOR, ExpectedLoss, best, failovers
from outlast._internal.postgres.servers.inspection import SeenSlot, SeenStandby, Survey
from outlast._internal.postgres.servers.remote_probe import (
    SERVERS_MAX,
    ProbedServer,
    ask,
    is_local,
    servers_of,
)
from outlast._internal.postgres.servers.restricted_functions import RECEIVER, REPLICATION, missing_figures
from outlast._internal.postgres.servers.wal_consumers import CONSUMERS

RATE_LOOK_S: Final = 0.5
RETAINED_BYTES_MAX: Final = 1024**3
_CATCHUP_BYTES: Final = 16 * 1024**2
"""How far a standby must be behind the primary to be reported as catching up.

The servers are not read at the same instant, so a smaller gap does not show that the standby is behind.
"""
HIDDEN: Final = "not visible to this user"


@dataclass(frozen=True, slots=True)
class ForeignCluster:
    """The state of a cluster that Outlast did not create.

    Attributes:
        asked: The ``host:port`` of each server in the connection string.
        missing: Why the cluster is not healthy, or "".
        failover: The expected data loss of the best possible failover.
        failovers: For each standby, the expected data loss if it were promoted.
        remarks: Warnings about current or likely problems.
        write_obstacle: Why the primary is not writable, or "" if it is or if that was not checked.
    """

    asked: tuple[str, ...]
    ready: bool
    missing: str
    primary: str | None
    nodes: tuple[NodeView, ...]
    versions: Mapping[str, str]
    slots: tuple[SeenSlot, ...]
    settings: Mapping[str, str]
    wal_bytes_per_s: float | None
    failover: ExpectedLoss
    failovers: tuple[ExpectedLoss, ...]
    remarks: tuple[str, ...]
    write_obstacle: str = ""


async def inspect_cluster(dsn: str, *, checks_writes: bool = False) -> ForeignCluster:
    """Inspect the cluster behind a libpq connection string, which may list several hosts.

    The servers are queried concurrently, each with a timeout.

    Raises:
        ConfigError: The connection string is invalid or contains a password.
        ClusterError: No server responds. The message includes each server's error.
    """
    hosts = servers_of(dsn)
    seen = list(await asyncio.gather(*(ask(host, checks_writes=checks_writes) for host in hosts)))
    seen += await _follow(seen, hosts, checks_writes=checks_writes)
    if all(sighting.survey is None for sighting in seen):
        reasons = "; ".join(f"{sighting.place}: {sighting.error}" for sighting in seen)
        raise ClusterError(
            f"cannot connect to any server: {reasons}",
            hint="check the connection string, and supply the password in PGPASSFILE, ~/.pgpass or PGPASSWORD",
        )
    later = await _later(seen, hosts)
    return describe(tuple(f"{host['host']}:{host['port']}" for host in hosts), seen, later)


def describe(asked: tuple[str, ...], seen: Sequence[ProbedServer], later: Survey | None) -> ForeignCluster:
    """Combine the servers' responses into a description of the cluster, without any I/O.

    Args:
        later: A second sample of the primary, taken ``RATE_LOOK_S`` after the first.
    """
    answered = [(sighting, sighting.survey) for sighting in seen if sighting.survey is not None]
    primaries = [(sighting, facts) for sighting, facts in answered if not facts.view.in_recovery]
    newest = _newest_primary(seen)
    nodes = _nodes(seen, newest)
    remarks = [*_remarks(answered, primaries)]
    rate: float | None = None
    remarks += [
        f"{sighting.place} does not answer: {sighting.error}" for sighting in seen if sighting.survey is None
    ]
    if newest is None:
        follows = {facts.upstream for _one, facts in answered if facts.upstream}
        where = ", ".join(f"{host}:{port}" for host, port in sorted(follows))
        why = "no primary is reachable" + (f"; the standbys replicate from {where}" if where else "")
        losses: tuple[ExpectedLoss, ...] = ()
        loss, missing = ExpectedLoss(None, None, None, False, why), why
    else:
        now = newest[1]
        if later is not None and now.view.lsn:
            rate = round(max(0, later.view.lsn - now.view.lsn) / RATE_LOOK_S, 1)
        losses = failovers([now, later] if later is not None else [now], rate)
        loss = best(newest[1], losses)
        missing = _missing(nodes, [sighting.name or sighting.place for sighting, _found in primaries])
    source = newest[1] if newest else answered[0][1] if answered else None
    return ForeignCluster(
        asked=asked,
        ready=not missing,
        missing=missing,
        primary=_name(newest[0], newest[1]) if newest else None,
        nodes=nodes,
        versions={_name(sighting, facts): facts.version for sighting, facts in answered},
        slots=source.slots if source else (),
        settings=source.settings if source else {},
        wal_bytes_per_s=rate,
        failover=loss,
        failovers=losses,
        remarks=tuple(remarks),
        write_obstacle=newest[0].write_obstacle if newest else "",
    )


def as_view(cluster: ForeignCluster, members: Collection[str] | None = None) -> ClusterView:
    """Convert an inspection to a ClusterView. This also works for a user who cannot see replication statistics.

    A standby whose state is unknown counts as unhealthy. A standby is omitted if it is known only from a
    pg_stat_replication row whose details the user cannot see, because that row may belong to any of the servers that
    were queried.

    Args:
        members: The names of the nodes to include, or None to include all.
    """
    nodes = tuple(
        node
        for node in cluster.nodes
        if (node.port or node.state != HIDDEN) and (members is None or node.name in members)
    )
    leaders = sum(node.role is Role.PRIMARY for node in nodes)
    late = next((f"{node.name} is {node.state}" for node in nodes if not node.healthy), "")
    missing = late if leaders == 1 else cluster.missing
    return ClusterView(not missing, cluster.primary, nodes, missing)


def _missing(nodes: Sequence[NodeView], primaries: Sequence[str]) -> str:
    if len(primaries) > 1:
        return f"several servers accept writes: {', '.join(primaries)}"
    for node in nodes:
        if not node.healthy:
            return f"{node.name} is {node.state}"
    return ""


def _nodes(seen: Sequence[ProbedServer], newest: tuple[ProbedServer, Survey] | None) -> tuple[NodeView, ...]:
    """Return every server that was queried, and every standby that is known only from the primary's statistics."""
    left = list(newest[1].standbys) if newest else []
    nodes: dict[str, NodeView] = {}
    for sighting in seen:
        if sighting.survey is None:
            name = sighting.name or sighting.place
            nodes[name] = NodeView(
                name, Role.STANDBY, sighting.host, sighting.port, None, "unreachable", False
            )
            continue
        standby = _replication_row(sighting, sighting.survey, left, seen)
        if standby is not None:
            left.remove(standby)
        name = _name(sighting, sighting.survey)
        if not sighting.name and standby is not None and standby.name not in nodes:
            name = standby.name
        name = sighting.place if name in nodes else name
        nodes[name] = _reached(name, sighting, sighting.survey, standby, newest, seen)
    for standby in left:
        if standby.name not in nodes:
            nodes[standby.name] = _unreached_standby(standby, newest)
    return tuple(nodes.values())


def _replication_row(
    sighting: ProbedServer, facts: Survey, told: Sequence[SeenStandby], seen: Sequence[ProbedServer]
) -> SeenStandby | None:
    """Return a server's row in the primary's pg_stat_replication, or None.

    The row is matched by replication slot, or else by application name or address if that is unique.
    """
    if not _may_stream(facts):
        return None
    others = [
        (server.host, server.survey)
        for server in seen
        if server is not sighting and server.survey and _may_stream(server.survey)
    ]
    has_own_name = all(other.calls_itself != facts.calls_itself for _host, other in others)
    has_own_address = all(host != sighting.host for host, _other in others)
    if facts.slot is not None:
        told = [standby for standby in told if standby.slot in (None, facts.slot)]
    for matches in (
        [standby for standby in told if standby.slot is not None and standby.slot == facts.slot],
        [standby for standby in told if has_own_name and standby.name == facts.calls_itself],
        [standby for standby in told if has_own_address and standby.address == sighting.host],
    ):
        if len(matches) == 1:
            return matches[0]
    return None


def _has_receiver(facts: Survey) -> bool:
    """Return whether a standby's WAL receiver is connected.

    Any user can see that the receiver has a row in pg_stat_wal_receiver, even if its details are hidden.
    """
    return facts.receiver is not None or facts.upstream is not None


def _may_stream(facts: Survey) -> bool:
    return facts.view.in_recovery and (_has_receiver(facts) or RECEIVER in facts.refused)


def _standby_state(
    facts: Survey, told: SeenStandby | None, primary: Survey | None, seen: Sequence[ProbedServer]
) -> str:
    """Return a standby's replication state. The result is "streaming" only if there is evidence of streaming."""
    if facts.paused:
        return "replay paused"
    if not _may_stream(facts):
        return "not streaming"
    if told is not None and told.state:
        return told.state
    if told is None and not _has_receiver(facts):
        return HIDDEN
    if primary is not None:
        held = max(facts.received, facts.view.lsn)
        behind = primary.received - held if held else 0
        surveys = [server.survey for server in seen if server.survey]
        # A WAL receiver that is hung or partitioned outlives its WAL sender. Detect such a receiver by checking
        # whether the cluster has fewer senders than receivers.
        lacks_sender = sum(len(survey.standbys) for survey in surveys) < sum(map(_has_receiver, surveys))
        # The counts cover the whole cluster, so the missing sender may be another standby's. Blame this standby only
        # if it is also behind, or if the primary has no standbys.
        if REPLICATION not in primary.refused and lacks_sender and (behind > 0 or not primary.standbys):
            return "not confirmed by the primary"
        if behind > _CATCHUP_BYTES:
            return "catchup"
    return facts.receiver or "streaming"


def _reached(
    name: str,
    sighting: ProbedServer,
    facts: Survey,
    told: SeenStandby | None,
    newest: tuple[ProbedServer, Survey] | None,
    seen: Sequence[ProbedServer],
) -> NodeView:
    if not facts.view.in_recovery:
        state, healthy = "running", newest is not None and facts is newest[1]
        role = Role.PRIMARY
    else:
        role = Role.STANDBY
        state = _standby_state(facts, told, newest[1] if newest else None, seen)
        healthy = state == "streaming"
    return NodeView(
        name,
        role,
        sighting.host,
        sighting.port,
        None,
        state,
        healthy,
        timeline=facts.view.timeline or None,
        lsn=facts.view.lsn or None,
        write_lag_s=told.write_lag_s if told else None,
        flush_lag_s=told.flush_lag_s if told else None,
        replay_lag_s=told.replay_lag_s if told else None,
        lag_bytes=_lag_bytes(newest, facts.view.lsn) if role is Role.STANDBY else None,
        sync=told.sync if told else None,
        slot_active=told.slot is not None if told else None,
    )


def _newest_primary(seen: Sequence[ProbedServer]) -> tuple[ProbedServer, Survey] | None:
    """Return the primary that is furthest along the newest timeline, or None if no primary responded."""
    primaries = [
        (sighting, sighting.survey)
        for sighting in seen
        if sighting.survey and not sighting.survey.view.in_recovery
    ]
    return max(primaries, key=lambda pair: (pair[1].view.timeline, pair[1].view.lsn), default=None)


def _lag_bytes(newest: tuple[ProbedServer, Survey] | None, replayed: int | None) -> int | None:
    return max(0, newest[1].view.lsn - replayed) if newest and newest[1].view.lsn and replayed else None


def _unreached_standby(standby: SeenStandby, newest: tuple[ProbedServer, Survey] | None) -> NodeView:
    return NodeView(
        standby.name,
        Role.STANDBY,
        standby.address or "",
        0,
        None,
        standby.state or HIDDEN,
        standby.state == "streaming",
        lsn=standby.replayed,
        write_lag_s=standby.write_lag_s,
        flush_lag_s=standby.flush_lag_s,
        replay_lag_s=standby.replay_lag_s,
        lag_bytes=_lag_bytes(newest, standby.replayed),
        sync=standby.sync,
        slot_active=standby.slot is not None,
    )


def _name(sighting: ProbedServer, facts: Survey) -> str:
    """Return a server's name: the caller's name for it, or else a standby's application_name, or else ``host:port``."""
    if sighting.name:
        return sighting.name
    # Without pg_monitor, calls_itself holds cluster_name instead of application_name. Several servers may share a
    # cluster_name, so it cannot identify a server.
    own = facts.calls_itself if facts.view.in_recovery and facts.sees_all else None
    return own or sighting.place


def _remarks(
    answered: Sequence[tuple[ProbedServer, Survey]], primaries: Sequence[tuple[ProbedServer, Survey]]
) -> list[str]:
    remarks = []
    if len({facts.system_id for _one, facts in answered if facts.system_id}) > 1:
        remarks.append("the servers belong to different clusters: their system identifiers differ")
    if len(primaries) > 1:
        remarks.append(
            "several servers accept writes: " + ", ".join(sighting.place for sighting, _found in primaries)
        )
    for sighting, facts in answered:
        remarks += [f"{sighting.place}: {remark}" for remark in _of_settings(facts)]
        if not facts.sees_all:
            remarks.append(
                f"{sighting.place}: this user cannot see all statistics; grant it the pg_monitor role"
            )
        if facts.refused:
            remarks.append(f"{sighting.place} {missing_figures(facts.refused)}")
        remarks += [
            f"{sighting.place}: {consumer.name} is {CONSUMERS[consumer.kind]}, and cannot be promoted"
            for consumer in facts.consumers
        ]
        for slot in facts.slots:
            if slot.wal_status in ("unreserved", "lost"):
                remarks.append(
                    f"{sighting.place}: the slot {slot.name} has wal_status {slot.wal_status}, so its standby may "
                    "have to be rebuilt"
                )
            elif not slot.active and (slot.retained_bytes or 0) > RETAINED_BYTES_MAX:
                held = f"{(slot.retained_bytes or 0) // 1024**2:,} MiB of WAL"
                remarks.append(f"{sighting.place}: the inactive slot {slot.name} is retaining {held}")
    return remarks


def _of_settings(facts: Survey) -> list[str]:
    setting = facts.settings.get
    remarks = []
    if setting("fsync") == "off":
        remarks.append("fsync = off: a power loss can corrupt the database")
    if setting("full_page_writes") == "off":
        remarks.append("full_page_writes = off: a power loss can leave torn pages")
    if setting("data_checksums") == "off" and setting("wal_log_hints") == "off":
        remarks.append(
            "data checksums and wal_log_hints are both off, so pg_rewind cannot resynchronize a former primary"
        )
    if setting("recovery_min_apply_delay") not in (None, "0"):
        remarks.append(
            f"recovery_min_apply_delay = {setting('recovery_min_apply_delay')}: this standby delays WAL replay on "
            "purpose"
        )
    if setting("wal_level") == "minimal":
        remarks.append("wal_level = minimal: replication is not possible")
    idle = ", ".join(slot.name for slot in facts.slots if not slot.active)
    if setting("max_slot_wal_keep_size") == "-1" and idle and not facts.view.in_recovery:
        remarks.append(
            f"max_slot_wal_keep_size = -1, so inactive slots ({idle}) retain WAL until the disk is full"
        )
    names = setting("synchronous_standby_names")
    if names and not facts.view.in_recovery and facts.sees_all and REPLICATION not in facts.refused:
        senders = (*facts.standbys, *facts.consumers)
        waited_for = [sender.name for sender in senders if sender.sync in WAITED_FOR]
        if not waited_for:
            remarks.append(
                f"synchronous writes are blocked: no connected standby matches synchronous_standby_names ({names})"
            )
        elif all(standby.sync in WAITED_FOR for standby in facts.standbys):
            remarks.append(
                f"commits wait for {', '.join(waited_for)}, and there is no spare standby to replace a failed one"
            )
    return remarks


async def _follow(
    seen: Sequence[ProbedServer], hosts: Sequence[Mapping[str, str]], *, checks_writes: bool
) -> list[ProbedServer]:
    """Query the upstream servers and standbys that the known servers report.

    Nothing is queried if all known hosts are local. Such a cluster is presumably on another network, behind forwarded
    ports. On this network, the addresses that it reports may belong to unrelated machines. A password is never sent
    in clear text to a discovered address, and a server with another system identifier is ignored.
    """
    if all(is_local(host["host"]) for host in hosts):
        return []
    known = {(sighting.host, sighting.port) for sighting in seen}
    known |= {(str(host.get("hostaddr")), int(host["port"])) for host in hosts}
    systems = {sighting.survey.system_id for sighting in seen if sighting.survey}
    wanted: dict[tuple[str, int], None] = {}
    for sighting in seen:
        if sighting.survey is None:
            continue
        places = [(standby.address, sighting.port) for standby in sighting.survey.standbys if standby.address]
        for place in (*places, *([sighting.survey.upstream] if sighting.survey.upstream else [])):
            if place not in known and not is_local(place[0]):
                wanted[place] = None
    common = {key: value for key, value in hosts[0].items() if key not in ("host", "hostaddr", "port")}
    asked = [
        ask(
            {**common, "host": host, "port": str(port), "require_auth": "!password"},
            checks_writes=checks_writes,
        )
        for host, port in list(wanted)[:SERVERS_MAX]
    ]
    sightings = await asyncio.gather(*asked)
    return [
        sighting
        for sighting in sightings
        if sighting.survey is not None and sighting.survey.system_id in systems
    ]


async def _later(seen: Sequence[ProbedServer], hosts: Sequence[Mapping[str, str]]) -> Survey | None:
    """Sample the primary again after a short delay.

    The second sample gives the WAL rate, and reveals a standby that only happened to be caught up in the first.
    """
    newest = _newest_primary(seen)
    params = next(
        (host for host in hosts if newest and f"{host['host']}:{host['port']}" == newest[0].place), None
    )
    if params is None:
        return None
    await asyncio.sleep(RATE_LOOK_S)
    return (await ask(params)).survey
