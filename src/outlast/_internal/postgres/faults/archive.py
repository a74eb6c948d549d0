"""Faults on the WAL archive: take a backup, silently skip archiving, or delete an archived segment.

A missing segment usually goes unnoticed until somebody tries to restore from the archive.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Mapping
from typing import Final, get_args

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, ConfigError, HostError
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, Mechanism, Param
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.postgres.backups import backups
from outlast._internal.postgres.backups.backup import Kind, Repository
from outlast._internal.postgres.faults.sql_fault import SqlFault, one_row, rows
from outlast._internal.postgres.servers.views import IS_STANDBY
from outlast._internal.results.history.history import Ending

SILENT: Final = "/bin/true"
"""An archive_command that reports success without storing anything."""

_NO_ARCHIVE: Final = "the lab has no WAL archive; use --set backup=on"
_SEGMENT: Final = "SELECT pg_walfile_name(pg_current_wal_insert_lsn() + 1)"
"""SQL for the segment of the next WAL byte. Before PostgreSQL 17, a boundary without + 1 gives the previous one."""


class MakeBackup(Fault):
    """Takes a backup during a drill, as ``outlast backup`` does."""

    name = "backup"
    about = "take a backup with pgBackRest"
    mechanism = Mechanism.MANAGER
    params: tuple[Param, ...] = (Param("type", "full", "", "backup type: full, diff or incr"),)
    lasts = False
    scope = Scope.PRIMARY

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        return None if cluster.spec.backup else _NO_ARCHIVE

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject a backup type that pgBackRest does not support."""
        if params["type"] not in get_args(Kind):
            raise ConfigError(
                f"must be one of {', '.join(get_args(Kind))}, got {params['type']!r}", key="type"
            )

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the existing backups, so that ``effective`` can recognise the new one."""
        return Injection(self.name, targets, params, {"there": await _labels(cluster)})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        kind: Kind = next(kind_name for kind_name in get_args(Kind) if kind_name == injection.params["type"])
        try:
            await backups.back_up(cluster, kind, lambda _words: None)
        except ClusterError as error:
            raise HostError(error.message) from error

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the repository has a new backup."""
        there = injection.details.get("there")
        new = [label for label in await _labels(cluster) if not isinstance(there, list) or label not in there]
        return Effect(bool(new), f"new backups in the repository: {', '.join(map(str, new)) or 'none'}")

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Do nothing, because a backup breaks nothing."""


class ArchiveSilent(SqlFault):
    """Sets an archive_command that discards WAL. The fault has taken effect when the server reports that command."""

    name = "archive_silent"
    probe_s = 1.0
    about = "make archive_command report success without archiving anything"
    mechanism = Mechanism.SQL

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        return super().unavailable_reason(cluster) if cluster.spec.backup else _NO_ARCHIVE

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """This fault needs no preparation."""
        return Injection(self.name, targets, params)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        for target in injection.targets:
            await rows(cluster, target, f"ALTER SYSTEM SET archive_command = '{SILENT}'")
            await rows(cluster, target, "SELECT pg_reload_conf()")

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        for target in injection.targets:
            (command,) = await one_row(cluster, target, "SHOW archive_command")
            if command != SILENT:
                return Effect(False, f"archive_command on {target} runs {command.split(' ', 1)[0]}")
        return Effect(True, f"archive_command on {', '.join(injection.targets)} is {SILENT}")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Return how the fault has ended, or None if it is still active.

        A former primary loses the faulty archive_command when it is rewound or cloned from the new primary. The
        ending is therefore ``RECOVERED`` if the fault has ended and the target is now a standby.
        """
        (target,) = injection.targets
        end = await super().ended(cluster, injection)
        if end is not None and (await one_row(cluster, target, IS_STANDBY))[0]:
            return End(Ending.RECOVERED, f"{target} rejoined with the new primary's archive_command")
        return end

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Restore archive_command. The segments that were discarded stay lost."""
        for target in injection.targets:
            await rows(cluster, target, "ALTER SYSTEM RESET archive_command")
            await rows(cluster, target, "SELECT pg_reload_conf()")


class ArchiveLost(SqlFault):
    """Deletes an archived WAL segment.

    The fault has taken effect when the server has finished the segment and the repository does not contain it.
    """

    name = "archive_lost"
    about = "delete a WAL segment from the archive"
    mechanism = Mechanism.FILE
    lasts = False
    scope = Scope.PRIMARY

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        return super().unavailable_reason(cluster) if cluster.spec.backup else _NO_ARCHIVE

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Choose the current WAL segment for deletion. No existing backup can be restored past the resulting gap."""
        (segment,) = await one_row(cluster, targets[0], _SEGMENT)
        return Injection(self.name, targets[:1], params, {"segment": segment})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Switch to a new segment, wait for the archiver, and delete the chosen segment."""
        try:
            await backups.archive_all(cluster, lambda _words: None)
        except ClusterError as error:
            raise HostError(error.message) from error
        for path in Repository(cluster.lab).files_of(str(injection.details["segment"])):
            await asyncio.to_thread(path.unlink)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        segment = str(injection.details["segment"])
        (current,) = await one_row(cluster, injection.targets[0], _SEGMENT)
        files = Repository(cluster.lab).files_of(segment)
        if current == segment or files:
            return Effect(
                False,
                f"WAL segment {segment} is {'still being written' if current == segment else 'still in the archive'}",
            )
        return Effect(True, f"WAL segment {segment} is missing from the archive")

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Do nothing, because the segment cannot be recovered."""


async def _labels(cluster: Cluster) -> list[JSON]:
    return [backup.label for backup in (await backups.backups(cluster))[0]]


FAULTS: Final[tuple[Fault, ...]] = (MakeBackup(), ArchiveSilent(), ArchiveLost())
