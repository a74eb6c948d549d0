"""Takes backups of a lab's cluster and restores servers from them, for any system with PostgreSQL.

A restore never changes the cluster's data. It creates an additional server on its own host, which you can
inspect alongside the cluster. Before a restore, the primary (if there is one) switches to a new WAL segment, and
Outlast waits until the previous segment is archived. Older WAL that the archive then lacks is a gap, not just late.
"""

from __future__ import annotations

import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Final

import psycopg
from pydantic import ValidationError

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.config.cluster import NodeSpec
from outlast._internal.base.errors import ClusterError, ConfigError, UnavailableError
from outlast._internal.base.files import last_lines
from outlast._internal.base.units import format_lsn, parse_lsn
from outlast._internal.lab.clusters.lookup import RESTORED_MARK
from outlast._internal.lab.clusters.operation import one_operator
from outlast._internal.lab.hosts.base import Host
from outlast._internal.lab.interfaces.base import Cluster, HasPrimary, HasServers, Progress
from outlast._internal.lab.interfaces.credentials import PASSFILE
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.backups.backup import Backup, Kind, RecoveryTarget, Repository, primary_server
from outlast._internal.postgres.builds.chosen import postgres_of
from outlast._internal.postgres.servers.server import LOG, PostgresServer
from outlast._internal.postgres.servers.settings import POSTGRES_PORT, hba_lines, own_parameters
from outlast._internal.postgres.servers.views import server_view, timeline_starts

ARCHIVED_TIMEOUT_S: Final = 30.0
START_TIMEOUT_S: Final = 120.0
RECOVERY_TIMEOUT_S: Final = 600.0
PREFIX: Final = "restored-"

_TOO_SHORT: Final = "recovery ended before configured recovery target was reached"
_FATAL: Final = re.compile(r"(?:FATAL|PANIC):\s*(?P<words>.*)")

_SWITCH: Final = """
SELECT lsn::text, pg_walfile_name(lsn) FROM (SELECT pg_switch_wal() AS lsn) AS switched
"""
_COMMIT: Final = "SELECT pg_logical_emit_message(true, 'outlast', 'archived up to here')"
"""SQL that writes a commit record. The primary runs this SQL before a restore.

Recovery to a target time succeeds only if a transaction ends after that time, and an idle cluster has none.
"""

_LATE: Final = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name = %s"
_ARCHIVER: Final = """
SELECT coalesce(last_archived_wal, 'none'), coalesce(last_failed_wal, '') FROM pg_stat_archiver
"""


@dataclass(frozen=True, slots=True)
class Restoration:
    """A server that was restored from a backup.

    Attributes:
        port: Its port inside the lab.
        published_port: Its port on 127.0.0.1.
        lsn: The WAL position in bytes at which recovery ended and its new timeline begins.
        took_s: The time from the start of the restore until the server accepted writes.
    """

    name: str
    address: str
    port: int
    published_port: int
    backup: str
    target: str
    timeline: int
    lsn: int
    took_s: float


async def back_up(cluster: Cluster, kind: Kind, progress: Progress) -> Backup:
    """Back up the primary. Raises UnavailableError without ``backup=on``, and ClusterError if the backup fails."""
    _check(cluster)
    with one_operator(cluster):
        server = await primary_server(cluster)
        progress(f"taking a backup of {server.host.name} (type: {kind})")
        return await Repository(cluster.lab).back_up(server, kind)


async def backups(cluster: Cluster) -> tuple[tuple[Backup, ...], tuple[str, str] | None]:
    """Return the backups, oldest first, and the first and last archived segments. Raises like ``back_up``."""
    _check(cluster)
    repository = Repository(cluster.lab)
    return await repository.backups(), await repository.archived()


async def restore(
    cluster: Cluster,
    target: RecoveryTarget,
    progress: Progress,
    *,
    name: str | None = None,
    port: int | None = None,
) -> Restoration:
    """Restore a new server to ``target``, and return it once it accepts writes. On failure, its host is removed.

    Args:
        name: The name of the new host. The default is the next free ``restored-N``.
        port: The port to publish on 127.0.0.1.

    Raises:
        ConfigError: The name is invalid or in use, no address is free, or no backup can reach the target.
        UnavailableError: The cluster does not have ``backup=on``.
        ClusterError: The backup cannot be restored.
    """
    _check(cluster)
    repository = Repository(cluster.lab)
    with one_operator(cluster):
        chosen = _choose(await repository.backups(), target)
        end = await archive_all(cluster, progress)
        for last, backup in enumerate(chosen, start=1):
            try:
                return await _restore(cluster, backup, target, end, progress, name=name, port=port)
            except ClusterError as error:
                # If recovery never reached the restore point, the point may be older than this backup. The point's time
                # is unknown, so try the next older backup.
                if last == len(chosen) or _TOO_SHORT not in error.message:
                    raise
    raise AssertionError("no backup was selected for the restore")


@asynccontextmanager
async def restored(
    cluster: Cluster, target: RecoveryTarget, progress: Progress
) -> AsyncIterator[Restoration]:
    """Restore a server as ``restore`` does, and remove it at the end of the ``with`` block."""
    restoration = await restore(cluster, target, progress)
    try:
        yield restoration
    finally:
        await cluster.lab.remove_host(restoration.name)


async def archive_all(cluster: Cluster, progress: Progress) -> int | None:
    """Make the primary switch to a new WAL segment, and wait until the old one is archived.

    Returns:
        The LSN of the switch in bytes, or None if there is no primary and so nothing more can be archived.

    Raises:
        ClusterError: The segment is not archived in time, or a query fails.
    """
    assert isinstance(cluster, HasServers) and isinstance(cluster, HasPrimary)
    primary = await cluster.primary()
    if primary is None:
        progress("no node accepts writes, so only WAL that is already archived can be restored")
        return None
    try:
        async with await cluster.connect(primary, timeout_s=ARCHIVED_TIMEOUT_S) as connection:
            await connection.execute(_COMMIT)
            row = await (await connection.execute(_SWITCH)).fetchone()
            assert row is not None
            lsn, segment = str(row[0]), str(row[1])
            progress(f"waiting for {segment} to be archived")

            async def unmet() -> str:
                late = await (await connection.execute(_LATE, (f"{segment}.ready",))).fetchone()
                if late is not None and late[0] == 0:
                    return ""
                said = await (await connection.execute(_ARCHIVER)).fetchone()
                assert said is not None
                return f"the last archived segment is {said[0]}" + (
                    f", and archiving {said[1]} failed" if said[1] else ""
                )

            await wait_for(unmet, ARCHIVED_TIMEOUT_S, f"{primary} to archive {segment}")
    except (psycopg.Error, OSError, TimeoutError) as error:
        raise ClusterError(
            f"lost the connection to {primary} while waiting for archiving: {str(error).strip()}"
        ) from error
    return parse_lsn(lsn)


async def _restore(
    cluster: Cluster,
    backup: Backup,
    target: RecoveryTarget,
    end: int | None,
    progress: Progress,
    *,
    name: str | None,
    port: int | None,
) -> Restoration:
    lab = cluster.lab
    began = now_ns()
    host = await _new_host(cluster, name)
    try:
        server = PostgresServer(host, postgres_of(cluster.spec))
        progress(f"restoring {backup.label} to {host.name}")
        await Repository(lab).restore(server, backup, target)
        node = NodeSpec(name=host.name, address=host.address)
        parameters = {
            key: value
            for key, value in own_parameters(cluster.spec, node).items()
            if not key.startswith("archive_")
        }
        # With hot_standby on, recovery fails if settings such as max_connections are lower than on the server that
        # wrote the WAL.
        await server.configure({**parameters, "hot_standby": "off"}, hba_lines(cluster.spec))
        published = await lab.publish(host.name, host.address, POSTGRES_PORT, port)
        progress(f"recovering {host.name} to {target}")
        timeline, lsn = await _recover(cluster, server, target)
        if target.kind == "latest" and end is not None and lsn < end:
            raise ClusterError(
                f"the archive ends at {format_lsn(lsn)}, {end - lsn:,} bytes before the primary's WAL position "
                f"{format_lsn(end)}; the missing WAL cannot be restored",
                hint="check archive_command, and run `outlast logs` to look for archiving errors",
            )
        took_s = round(seconds_between(began, now_ns()), 3)
        restoration = Restoration(
            host.name,
            host.address,
            POSTGRES_PORT,
            published.port,
            backup.label,
            str(target),
            timeline,
            lsn,
            took_s,
        )
        await host.put(RESTORED_MARK, json.dumps(asdict(restoration)).encode())
    except BaseException:
        await lab.remove_host(host.name)
        raise
    return restoration


async def _recover(cluster: Cluster, server: PostgresServer, target: RecoveryTarget) -> tuple[int, int]:
    """Start a restored server and wait until it accepts writes. Return its timeline and that timeline's first LSN."""
    assert isinstance(cluster, HasServers)
    name, beginning = server.host.name, (0, 0)

    def unrestorable() -> ClusterError:
        said = last_lines(server.host.folder / LOG, lines=40)
        fatal = _FATAL.findall(said)
        reason = fatal[-1] if fatal else "the server exited"
        lacks = "a restore point with that name" if target.kind == "name" else "the required WAL"
        if target.kind == "time":
            lacks += ", or nothing was committed after that time; try --latest"
        return ClusterError(
            f"the backup cannot be restored to {target}: {reason}\n{last_lines(server.host.folder / LOG)}",
            hint=f"the archive does not contain {lacks}" if _TOO_SHORT in reason else None,
        )

    async def unmet() -> str:
        nonlocal beginning
        if not await server.pids():
            raise unrestorable()
        if not server.is_ready:
            return "recovery is still in progress"
        try:
            async with await cluster.connect(name) as connection:
                shown = await server_view(connection)
                if shown.in_recovery:
                    return f"WAL has been replayed up to {format_lsn(shown.lsn)}"
                beginning = (await timeline_starts(connection, shown.timeline))[-1]
        except (psycopg.Error, OSError, TimeoutError) as error:
            return str(error).strip()
        return ""

    try:
        await server.start(START_TIMEOUT_S)
    except ClusterError:
        raise unrestorable() from None
    await wait_for(unmet, RECOVERY_TIMEOUT_S, f"{name} to recover")
    return beginning


async def _new_host(cluster: Cluster, name: str | None) -> Host:
    lab = cluster.lab
    number = 1
    while name is None and f"{PREFIX}{number}" in lab.hosts:
        number += 1
    wanted = name or f"{PREFIX}{number}"
    if wanted in {*lab.hosts, *(member.name for member in cluster.spec.members())}:
        raise ConfigError(
            f"a host named {wanted} already exists", hint="run `outlast status` to list the existing hosts"
        )
    used = {host.address for host in lab.hosts.values()}
    address = next((spare for spare in cluster.spec.spare_addresses() if spare not in used), None)
    if address is None:
        raise ConfigError(f"the subnet {cluster.spec.subnet} has no free addresses")
    try:
        NodeSpec(name=wanted, address=address)
    except ValidationError as error:
        raise ConfigError(error.errors()[0]["msg"].removeprefix("Value error, "), key=wanted[:80]) from error
    host = await lab.add_host(wanted, address)
    # Write the marker file now, so that ``outlast remove-node`` recognises this as a restored server's host even if
    # this process dies during the restore.
    await host.put(RESTORED_MARK, b"{}")
    await host.put(PASSFILE, cluster.credentials.passfile.read_bytes())
    return host


def _choose(there: tuple[Backup, ...], target: RecoveryTarget) -> list[Backup]:
    """Return the backups to try, in order. Raises ConfigError if none can reach the target."""
    if not there:
        raise ConfigError("there is no backup yet", hint="run `outlast backup` to take one")
    if target.at is None:
        return list(reversed(there)) if target.kind == "name" else [there[-1]]
    if target.at > datetime.now(UTC):
        raise ConfigError(f"{target} is in the future", key="--to")
    before = [backup for backup in there if backup.stopped <= target.at]
    if not before:
        raise ConfigError(
            f"{target} is before the end of the first backup, {there[0].stopped.isoformat()}",
            key="--to",
            hint="run `outlast backups` to list the available backups",
        )
    return [before[-1]]


def _check(cluster: Cluster) -> None:
    if not isinstance(cluster, HasServers):
        raise UnavailableError(f"backups require PostgreSQL, which {cluster.spec.system} does not use")
    if not cluster.spec.backup:
        raise UnavailableError(
            f"the lab {cluster.lab.name} has no WAL archive", hint="start the lab with --set backup=on"
        )
