"""Stands in for pg_auto_failover's test image: finds the programs for a ``.pgaf`` test and writes each host's files.

Source: pg_auto_failover's Dockerfile, and its tests/upgrade for the image with two releases.
"""

from __future__ import annotations

import re
import shlex
import shutil
from pathlib import Path
from typing import Final

from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.extras import require
from outlast._internal.base.private_files import write_private
from outlast._internal.lab.hosts.certificates import Authority
from outlast._internal.lab.interfaces.builds import program_of
from outlast._internal.lab.interfaces.programs import self_description
from outlast._internal.postgres.builds.chosen import postgres_origin
from outlast._internal.postgres.builds.install import PostgresInstall
from outlast._internal.postgres.servers.seed import POSTGRES_UID
from outlast._internal.systems.pg_auto_failover import keeper
from outlast._internal.systems.pg_auto_failover.pgaf.autoctl import HOME, PGDATA, SSL, refuse_newer_features
from outlast._internal.systems.pg_auto_failover.pgaf.language import PgafFile, PgafMember
from outlast._internal.systems.pg_auto_failover.pgaf.mounts import ROOT

RELEASES: Final = "/usr/local/bin/pgaf"
"""The directory with the two releases of an upgrade test.

It contains the directories ``prev`` and ``next``, and a symlink ``current`` that the test switches from one
to the other.
"""
PROGRAM: Final = f"/bin/{keeper.PROCESS}"
_DEBIAN_DATA: Final = "/var/lib/postgresql"
_PASSWD: Final = f"root:x:0:0::/root:/bin/sh\ndocker:x:{POSTGRES_UID}:{POSTGRES_UID}::{ROOT}{HOME}:/bin/sh\n"


class PgafImage:
    """Provides the pg_autoctl build, the PostgreSQL build and the hosts' files for one ``.pgaf`` test.

    The cluster spec's ``bin`` and ``version`` settings select the builds.

    Attributes:
        program: The pg_autoctl under test.
        is_older: Whether the hosts start with an older pg_autoctl, which has no ``node run`` command.
        is_upgrade: Whether this is an upgrade test. The hosts then start with the release that is installed
            in ``postgres``, and are later upgraded to ``program``.

    Raises:
        UnavailableError: This machine lacks something that the file needs.
    """

    def __init__(self, file: PgafFile, spec: ClusterSpec) -> None:
        self._file = file
        self.program = Path(program_of(spec, keeper.PROCESS))
        self.postgres = keeper.find(spec.version, postgres_origin(spec))
        self.is_upgrade = "image" in file.members[0].options
        self._first = self.program
        self._extension: dict[str, str] = {}
        """In an upgrade test, maps each directory of the extension to its counterpart in the next release."""
        if self.is_upgrade:
            self._first = self._previous_release()
            following = keeper.find(self.postgres.major, self.program.parent)
            self._extension = dict(zip(*map(_extension_folders, (self.postgres, following)), strict=True))
        self.is_older = not re.search(
            r"^\s*pg_autoctl node$", self_description(str(self._first), "help"), re.MULTILINE
        )
        if self.is_older and not self.is_upgrade:
            refuse_newer_features(file)
        self._refuse_missing()
        self._authority = None
        if any(member.verifies for member in file.members):
            require("tls")
            self._authority = Authority(())

    def pgdata(self, member: PgafMember) -> str:
        """Return the path of a member's data directory as the commands in the ``.pgaf`` file see it."""
        cluster = member.options.get("debian-cluster")
        return f"{_DEBIAN_DATA}/{self.postgres.major}/{cluster}" if cluster else PGDATA

    def own_folders(self, member: PgafMember) -> tuple[str, ...]:
        """Return the system directories that a member writes to. Its host mounts a private directory over each."""
        if "debian-cluster" in member.options:
            return _DEBIAN_DATA, "/etc/postgresql", "/var/log/postgresql"
        return () if member.formation else tuple(self._extension)

    def lay_out(self, member: PgafMember, root: Path, hosts_file: str) -> None:
        """Write a member's files under ``root``, which its host mounts at ``ROOT``. Raises OSError on failure."""

        def at(path: str) -> Path:
            place = root / path.lstrip("/")
            place.parent.mkdir(parents=True, exist_ok=True)
            return place

        for folder in (HOME, *member.volumes, *self.own_folders(member)):
            at(folder).mkdir(exist_ok=True)
        at("/etc/pgaf/specs").symlink_to(self._file.path.resolve().parent)
        files = {"/etc/hosts": hosts_file.encode(), "/etc/passwd": _PASSWD.encode()}
        for path, content in (files | self._certificates(member)).items():
            write_private(at(path), content)
        if not self.is_upgrade:
            at(PROGRAM).symlink_to(self.program)
            return
        at(f"{RELEASES}/prev/{keeper.PROCESS}").symlink_to(self._first)
        at(f"{RELEASES}/next/{keeper.PROCESS}").symlink_to(self.program)
        at(f"{RELEASES}/current").symlink_to("prev")
        at(PROGRAM).symlink_to(f"{ROOT}{RELEASES}/current/{keeper.PROCESS}")
        if not member.formation:
            for folder in self._extension:
                shutil.copytree(folder, at(folder), symlinks=True, dirs_exist_ok=True)
            installer = at(f"{RELEASES}/next/install-extension")
            installer.touch(0o700)
            installer.write_text(self._installer())

    def _certificates(self, member: PgafMember) -> dict[str, bytes]:
        """Return a member's keys and certificates, by path.

        The client's key and certificate need not be in libpq's default location, because ``pg_autoctl node run``
        copies them there.
        """
        if self._authority is None:
            return {}
        client = self._authority.issue(member.name, user="autoctl_node")
        return {
            f"{SSL}/ca.crt": self._authority.certificate,
            f"{SSL}/server.pem": self._authority.issue(member.name, "localhost"),
            f"{SSL}/client/postgresql.crt": client,
            f"{SSL}/client/postgresql.key": client,
        }

    def _installer(self) -> str:
        """Return a script that installs the next release's extension over the previous one."""
        lines = ["#!/bin/sh -e"]
        for target, source in self._extension.items():
            lines.append(shlex.join(["install", *map(str, Path(source).glob("pgautofailover*")), target]))
        return "\n".join(lines) + "\n"

    def _previous_release(self) -> Path:
        previous = Path(self.postgres.program(keeper.PROCESS))
        if not previous.exists() or previous.samefile(self.program):
            raise UnavailableError(
                f"{self._file.path} upgrades pg_auto_failover, which requires two builds",
                hint="install each build into a separate PostgreSQL installation, then pass --bin postgres=PREVIOUS "
                "--bin pg_autoctl=NEXT",
            )
        return previous

    def _refuse_missing(self) -> None:
        path, members, major = self._file.path, self._file.members, self.postgres.major
        if any(member.citus_role for member in members) and not self.postgres.has_library("citus"):
            raise UnavailableError(
                f"{path} requires Citus, which is not installed for the PostgreSQL in {self.postgres.bin_dir}",
                hint="install Citus, or select a PostgreSQL installation that has it with --bin postgres=PATH",
            )
        is_debian = any("debian-cluster" in member.options for member in members)
        if is_debian and not Path(f"/usr/lib/postgresql/{major}/bin/initdb").exists():
            raise UnavailableError(
                f"{path} requires pg_createcluster and Debian's PostgreSQL {major} package",
                hint=f"run `apt-get install postgresql-{major}`",
            )


def _extension_folders(postgres: PostgresInstall) -> tuple[str, str]:
    """Return an installation's directories for extension libraries and scripts. Raises UnavailableError."""
    libraries, shared = (
        self_description(postgres.program("pg_config"), option).strip()
        for option in ("--pkglibdir", "--sharedir")
    )
    if not (Path(libraries).is_absolute() and Path(shared).is_absolute()):
        raise UnavailableError(f"an upgrade requires a working pg_config in {postgres.bin_dir}")
    return libraries, f"{shared}/extension"
