"""Runs pgBackRest for a lab's servers: WAL archiving, backups and restores.

Each lab has one repository. It is in the lab's directory, so it is not on any node's disk. Archiving is configured
with ordinary PostgreSQL parameters, so it needs no code that is specific to a cluster manager. A restore creates a
separate server on its own host. That server does not archive its WAL.
Source: pgBackRest's configuration and command references.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any, Final, Literal

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import ClusterError, ConfigError, UnavailableError
from outlast._internal.base.private_files import write_private
from outlast._internal.lab.hosts.base import Completed, Host, Lab, Program
from outlast._internal.lab.interfaces.base import Cluster, HasPrimary
from outlast._internal.lab.interfaces.programs import program, self_description
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.backups.backup_options import global_section, refused_backup
from outlast._internal.postgres.builds.chosen import postgres_of, postgres_origin
from outlast._internal.postgres.builds.install import chosen_major, find, installed
from outlast._internal.postgres.builds.packages import postgres_package_hint
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.postgres.servers.seed import POSTGRES_UID, SUPERUSER
from outlast._internal.postgres.servers.server import PostgresServer, quote

PROGRAM: Final = "pgbackrest"
STANZA: Final = "main"
FOLDER: Final = "backups"
ARCHIVE_TIMEOUT: Final = "60s"
"""A lab's default ``archive_timeout``, after which an idle cluster archives its last writes."""

STANZA_TIMEOUT_S: Final = 60.0
PREPARE_TIMEOUT_S: Final = 60.0
COMMAND_TIMEOUT_S: Final = 600.0
_ASK_TIMEOUT_S: Final = 30.0
_FIRST_WITH: Final[Mapping[int, tuple[int, int]]] = {
    13: (2, 30),
    14: (2, 35),
    15: (2, 41),
    16: (2, 48),
    17: (2, 54),
    18: (2, 57),
}
"""The oldest pgBackRest that Outlast uses with each PostgreSQL major version. Source: pgBackRest's release notes."""

_ERROR_LINE: Final = re.compile(r"ERROR: \[\d+\]: (?P<words>.*)", re.DOTALL)

Kind = Literal["full", "diff", "incr"]


@dataclass(frozen=True, slots=True)
class Backup:
    """A backup in the repository.

    Attributes:
        kind: ``full``, ``diff`` or ``incr``.
        size_bytes: The size of the database.
        stored_bytes: The space that this backup uses in the repository.
        wal_start: The first WAL segment that the backup needs.
        wal_stop: The last WAL segment that the backup needs.
    """

    label: str
    kind: str
    started: datetime
    stopped: datetime
    size_bytes: int
    stored_bytes: int
    wal_start: str
    wal_stop: str


@dataclass(frozen=True, slots=True)
class RecoveryTarget:
    """The point to restore to.

    Attributes:
        kind: ``latest`` for the end of the archive, ``time`` for everything committed by a given time, or
            ``name`` for a named restore point.
        value: The time in ISO 8601 format with a time zone, or the name of the restore point.
    """

    kind: Literal["latest", "time", "name"]
    value: str = ""

    def __str__(self) -> str:
        return "the end of the archive" if self.kind == "latest" else self.value

    @property
    def at(self) -> datetime | None:
        """The target time, or None if the target is not a time."""
        return datetime.fromisoformat(self.value) if self.kind == "time" else None


def with_archive(spec: ClusterSpec, folder: Path) -> ClusterSpec:
    """Return the spec with the parameters that archive WAL to the repository of the lab in ``folder``.

    The user's own parameters take precedence. If the spec names neither a PostgreSQL version nor a build of its
    own, it gets the newest installed version that pgBackRest supports. Without ``backup=on``, the spec is returned
    unchanged.

    Raises:
        UnavailableError: Backups are not possible for this system or on this machine.
        ConfigError: The settings prevent backups.
    """
    if not spec.backup:
        return spec
    if not spec.traits.has_servers:
        raise UnavailableError(f"backup=on requires PostgreSQL, which {spec.system} does not use")
    image = spec.image
    origin = postgres_origin(spec)
    version = chosen_major(spec.version, origin) or (
        None if isinstance(origin, Path) else _newest(image, tls=spec.tls)
    )
    if (install := find(version, origin)).major not in _majors(image):
        raise UnavailableError(
            f"pgBackRest {'.'.join(map(str, _version(image)))} does not support PostgreSQL {install.major}",
            hint=f"remove the version setting, or choose one of: {', '.join(map(str, _majors(image)))}",
        )
    if reason := refused_backup(spec):
        raise ConfigError(reason)
    told = {
        "archive_mode": "on",
        "archive_command": archive_command(folder, image),
        "archive_timeout": ARCHIVE_TIMEOUT,
        **POSTGRESQL.of(spec).parameters,
    }
    return POSTGRESQL.replace(replace(spec, version=version), replace(POSTGRESQL.of(spec), parameters=told))


def archive_command(folder: Path, image: str | None = None) -> str:
    """Return the archive_command that all of a lab's servers share. It finds the data directory by host name.

    The command does not depend on the working directory, because Patroni also runs it from outside the data
    directory.
    """
    argv = (program(PROGRAM, image), f"--config={config(folder)}", f"--stanza={STANZA}")
    data = f'{shlex.quote(f"--pg1-path={folder}/hosts/")}"$(uname -n)"/data'
    return " ".join((*map(shlex.quote, argv), data)).replace("%", "%%") + " archive-push %p"


def config(folder: Path) -> Path:
    """Return the path of a lab's pgbackrest.conf."""
    return folder / FOLDER / "pgbackrest.conf"


def write_config(spec: ClusterSpec, folder: Path) -> None:
    """Write a lab's pgbackrest.conf, and create the directory for its repository."""
    path = config(folder)
    repository = path.parent / "repository"
    repository.mkdir(parents=True, exist_ok=True, mode=0o700)
    write_private(path, f"{global_section(spec, repository)}[{STANZA}]\npg1-user={SUPERUSER}\n")


class Repository:
    """The backups and the archive of a lab."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab

    async def prepare(self, server: PostgresServer) -> None:
        """Create the stanza from a running primary. It is safe to repeat this call. Raises ClusterError."""
        await self._on(server, "cannot create the backup repository", "stanza-create", *_socket(server))

    async def back_up(self, server: PostgresServer, kind: Kind) -> Backup:
        """Back up a primary. By default, this waits until the backup's WAL is archived. Raises ClusterError."""
        await self._on(
            server,
            f"the backup of {server.host.name} failed",
            "backup",
            f"--type={kind}",
            *_socket(server),
            timeout_s=COMMAND_TIMEOUT_S,
        )
        (stanza,) = await self._info()
        latest = stanza["backup"][-1]
        if latest.get("error"):
            raise ClusterError(
                f"pgBackRest found errors in the backup {latest['label']} of {server.host.name}",
                hint=f"check {server.host.name} for pages with invalid checksums",
            )
        return _backup(latest)

    async def restore(self, server: PostgresServer, backup: Backup, target: RecoveryTarget) -> None:
        """Restore a backup into a stopped server's data directory, for recovery to ``target`` at the next start.

        The restored server does not archive its WAL. Raises ClusterError.
        """
        options = [f"--set={backup.label}", "--archive-mode=off", "--target-timeline=latest"]
        if (at := target.at) is not None:
            options += ["--type=time", f"--target={at.astimezone(UTC):%Y-%m-%d %H:%M:%S.%f}+00"]
        elif target.kind == "name":
            options += ["--type=name", f"--target={target.value}"]
        if target.kind != "latest":
            options += ["--target-action=promote"]
        server.data.mkdir(mode=0o700, exist_ok=True)
        failed = f"the restore of {backup.label} to {server.host.name} failed"
        await self._on(server, failed, "restore", *options, timeout_s=COMMAND_TIMEOUT_S)
        # The backup contains another server's settings. Appended lines override those that ALTER SYSTEM wrote.
        settings = {"archive_mode": "off", "synchronous_standby_names": "", "primary_conninfo": ""}
        with (server.data / "postgresql.auto.conf").open("a") as file:
            file.writelines(f"{key} = {quote(value)}\n" for key, value in settings.items())

    async def backups(self) -> tuple[Backup, ...]:
        """Return the backups in which pgBackRest found no errors, oldest first. Raises ClusterError."""
        (stanza,) = await self._info()
        return tuple(_backup(entry) for entry in stanza.get("backup", ()) if not entry.get("error"))

    async def archived(self) -> tuple[str, str] | None:
        """Return the first and the last WAL segment of the archive; None while it has none. Raises ClusterError."""
        (stanza,) = await self._info()
        ranges = [(entry["min"], entry["max"]) for entry in stanza.get("archive", ()) if entry.get("min")]
        return ranges[-1] if ranges else None

    def files_of(self, segment: str) -> list[Path]:
        """Return the archive's files for a WAL segment. There is one if the segment is archived."""
        archive = config(self._lab.folder).parent / "repository" / "archive" / STANZA
        return list(archive.glob(f"*/*/{segment}-*"))

    async def _info(self) -> list[dict[str, Any]]:
        argv = [*_words(self._lab), "info", "--output=json"]
        done = await self._lab.run(
            Program(PROGRAM, argv, "pgbackrest.log", uid=POSTGRES_UID), timeout_s=_ASK_TIMEOUT_S
        )
        _check(done, "cannot read the backup repository")
        stanzas: list[dict[str, Any]] = json.loads(done.stdout)
        return stanzas

    async def _on(
        self, server: PostgresServer, failed: str, *arguments: str, timeout_s: float = STANZA_TIMEOUT_S
    ) -> None:
        argv = [*_words(self._lab), f"--pg1-path={server.data}", *arguments]
        env = {"PGPASSFILE": str(server.passfile)}
        try:
            done = await server.host.run(
                Program(PROGRAM, argv, "log/pgbackrest.log", env=env, uid=POSTGRES_UID), timeout_s=timeout_s
            )
        except TimeoutError as error:
            raise ClusterError(f"{failed}: timed out after {timeout_s:g} s") from error
        _check(done, failed)


async def prepare_archive(cluster: Cluster) -> None:
    """If ``backup=on``, wait for a primary and create the lab's repository. Raises ClusterError."""
    if not cluster.spec.backup:
        return
    repository = Repository(cluster.lab)

    async def unmet() -> str:
        try:
            await repository.prepare(await primary_server(cluster))
        except ClusterError as error:  # The manager may be in the middle of taking over the server.
            return error.message
        return ""

    write_config(cluster.spec, cluster.lab.folder)
    await wait_for(unmet, PREPARE_TIMEOUT_S, "the backup repository to be created")


async def primary_server(cluster: Cluster) -> PostgresServer:
    """Return the primary's server. Raises ClusterError if there is no primary."""
    assert isinstance(cluster, HasPrimary)
    name = await cluster.primary()
    if name is None:
        raise ClusterError(
            "cannot take a backup: no node accepts writes", hint="run `outlast status` to check the cluster"
        )
    return PostgresServer(cluster.lab.hosts[name], postgres_of(cluster.spec))


def node_command(lab: Lab, host: Host) -> str:
    """Return the pgBackRest shell command for a node, for use by a manager. The caller appends the subcommand."""
    return shlex.join([*_words(lab), f"--pg1-path={host.folder / 'data'}"])


def _words(lab: Lab) -> list[str]:
    image = next((host.image for host in lab.hosts.values()), None)
    return [program(PROGRAM, image), f"--config={config(lab.folder)}", f"--stanza={STANZA}"]


def _socket(server: PostgresServer) -> list[str]:
    """Return the pgBackRest option that names a server's Unix socket directory.

    The directory depends on the cluster manager, so it is read from postmaster.pid.
    """
    try:
        place = (server.data / "postmaster.pid").read_text().splitlines()[4]
    except (OSError, IndexError) as error:
        raise ClusterError(f"PostgreSQL is not running on {server.host.name}") from error
    return [f"--pg1-socket-path={place.split(',')[0]}"]


def _check(done: Completed, failed: str) -> None:
    if done.code != 0:
        said = (done.stderr or done.stdout).strip()
        match = _ERROR_LINE.search(said)
        raise ClusterError(f"{failed}: {' '.join((match['words'] if match else said).split())}")


def _backup(entry: dict[str, Any]) -> Backup:
    """Parse a backup from the output of ``pgbackrest info``."""
    return Backup(
        entry["label"],
        entry["type"],
        datetime.fromtimestamp(entry["timestamp"]["start"], UTC),
        datetime.fromtimestamp(entry["timestamp"]["stop"], UTC),
        entry["info"]["size"],
        entry["info"]["repository"]["delta"],
        entry["archive"]["start"],
        entry["archive"]["stop"],
    )


@cache
def _version(image: str | None) -> tuple[int, ...]:
    """Return pgBackRest's version. Raises UnavailableError when it is not installed."""
    said = self_description(program(PROGRAM, image), "version", image)
    return tuple(map(int, re.findall(r"\d+", said)[:2]))


def _majors(image: str | None) -> list[int]:
    """Return the PostgreSQL versions in ``_FIRST_WITH`` that the installed pgBackRest can read, newest first."""
    return [major for major, first in sorted(_FIRST_WITH.items(), reverse=True) if _version(image) >= first]


def _newest(image: str | None, *, tls: bool) -> int:
    there = [
        install.major
        for install in installed(image)
        if install.major in _majors(image) and (not tls or install.has_tls)
    ]
    if not there:
        raise UnavailableError(
            f"pgBackRest {'.'.join(map(str, _version(image)))} supports PostgreSQL "
            f"{', '.join(map(str, _majors(image)))}, but none of these versions is installed",
            hint=postgres_package_hint(),
        )
    return max(there)
