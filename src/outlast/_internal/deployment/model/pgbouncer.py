"""PgBouncer's effective settings. Source: its main.c, and pgbouncer(5)."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.pgbouncer import (
    GENERAL,
    HEADER,
    INCLUDE,
    PgbouncerFile,
    PgbouncerLine,
    auth_file_entries,
    options_of,
    parse_pgbouncer,
)
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.services import HostService

_DEFAULTS: Final = {"listen_port": "6432", "server_login_retry": "15", "unix_socket_dir": "/tmp"}
_WITHOUT_DEFAULT: Final = ("auth_dbname", "auth_file", "auth_ident_file", "auth_user", "user")
_SERVER_PORT: Final = 5432
_NUMBER: Final = re.compile(r"[0-9]{1,9}(\.[0-9]+)?")
_READ_NAME: Final = re.compile(
    r"(?i)(?<![a-z])(ro|read(s|er|only)?|report(s|ing)?|analytics|replicas?|standbys?|slaves?|secondary)(?![a-z])"
)
_COMMIT_MODE: Final = re.compile(r"(?i)\bsynchronous_commit(?:\s+to\s|\s*=|'\s*,)[\s'\"]*(\w+)")


@dataclass(frozen=True, slots=True)
class PooledDatabase:
    """An entry of ``[databases]``.

    ``at`` is the entry's location. It leaves out the entry's value, which may contain a password.
    """

    name: str
    at: FileSetting
    options: Mapping[str, str]

    @property
    def host(self) -> str:
        """The server's host, a list of hosts, or "" for the default Unix socket."""
        return self.options.get("host", "")

    @property
    def port(self) -> int | None:
        """The port of the PostgreSQL server, or None if that is not a number."""
        stated = self.options.get("port", str(_SERVER_PORT))
        return int(stated) if re.fullmatch("[0-9]{1,5}", stated) else None

    @property
    def dbname(self) -> str:
        """The database's name on the PostgreSQL server."""
        return self.options.get("dbname", self.name)

    @property
    def is_named_for_reads(self) -> bool:
        """Whether the database's name mentions reads, reports or a standby."""
        return _READ_NAME.search(self.name) is not None

    @property
    def commit_mode(self) -> str:
        """The value that the database's ``connect_query`` gives synchronous_commit, or ""."""
        modes = _COMMIT_MODE.findall(self.options.get("connect_query", ""))
        return "".join(modes[-1:])


@dataclass(eq=False)
class PgbouncerConfig:
    """The configuration of one PgBouncer. ``service`` is None if ``pgbouncer_in`` parsed the file by itself."""

    file: PgbouncerFile
    service: HostService | None = None

    @property
    def host_name(self) -> str:
        """The name of PgBouncer's host, or "" if that is not known."""
        return self.service.host.name if self.service else ""

    @cached_property
    def is_complete(self) -> bool:
        """Whether every included file was found."""
        return all(line.name != INCLUDE for line in self.file.lines)

    @cached_property
    def malformed_line(self) -> PgbouncerLine | None:
        """The first line that does not parse."""
        return next((line for line in self.file.lines if not line.name), None)

    @cached_property
    def settings(self) -> FileSettings:
        """The effective settings of the ``[pgbouncer]`` section. ``root`` points to the section's last header."""
        root, entries = FileSetting("pgbouncer", self.file.file, 1), dict[str, FileSetting]()
        for line in self._lines_of(GENERAL):
            if line.name == HEADER:
                root = FileSetting("pgbouncer", line.file, line.line)
                entries = {name: entries[name] for name in _WITHOUT_DEFAULT if name in entries}
            elif line.is_setting:
                entries[line.name] = FileSetting("pgbouncer", line.file, line.line, (line.name,), line.value)
        return FileSettings(root, entries)

    @property
    def reset_settings(self) -> list[str]:
        """The general settings that a repeated ``[pgbouncer]`` header has reset to their defaults."""
        stated = dict.fromkeys(line.name for line in self._lines_of(GENERAL) if line.is_setting)
        return [name for name in stated if name not in self.settings.entries]

    def _lines_of(self, section: str) -> list[PgbouncerLine]:
        return [line for line in self.file.lines if line.section == section]

    def value(self, name: str) -> str:
        """Return a general setting, or else its default in ``_DEFAULTS``, or ""."""
        setting = self.settings[name]
        return setting.text if setting else _DEFAULTS.get(name, "")

    def _number(self, name: str) -> float:
        stated = _NUMBER.match(self.value(name))
        return float(stated[0] if stated else _DEFAULTS[name])

    @property
    def listen_port(self) -> int:
        """The port on which PgBouncer accepts clients."""
        return int(self._number("listen_port"))

    @property
    def listen_addresses(self) -> list[str]:
        """The addresses on which PgBouncer listens. If there are none, it has only a Unix socket."""
        return self._names("listen_addr")

    @property
    def login_retry_s(self) -> float:
        """How long PgBouncer refuses clients after a connection to the server has failed."""
        return self._number("server_login_retry")

    @property
    def console_users(self) -> list[str]:
        """The users who may use PgBouncer's admin console."""
        return [*self._names("admin_users"), *self._names("stats_users")]

    @property
    def key_files(self) -> list[tuple[str, str]]:
        """The name and the absolute path of each setting for a file of passwords, keys or certificates."""
        names = [name for name in self.settings.entries if re.search("(auth|ca|cert|key)_file$", name)]
        return [(name, self.value(name)) for name in names if self.value(name).startswith("/")]

    def _names(self, name: str) -> list[str]:
        return re.findall(r"[^\s,]+", self.value(name))

    @cached_property
    def databases(self) -> dict[str, PooledDatabase]:
        """The entries of ``[databases]``, by the name that clients use. If a name is repeated, the last entry wins."""
        return {
            line.name: PooledDatabase(
                line.name,
                FileSetting("pgbouncer", line.file, line.line, (line.name,)),
                options_of(line.value),
            )
            for line in self._lines_of("databases")
            if line.is_setting
        }

    @property
    def has_auth_user(self) -> bool:
        """Whether ``auth_user`` is set, in general or for any database."""
        in_databases = any("auth_user" in database.options for database in self.databases.values())
        return in_databases or bool(self.value("auth_user"))

    def auth_user_of(self, database: PooledDatabase) -> str:
        """Return the role that looks up the passwords for a database, or ""."""
        return database.options.get("auth_user") or self.value("auth_user")

    @cached_property
    def auth_file(self) -> Source | None:
        """The file of passwords that ``auth_file`` names, or None if it is not among the user's files."""
        if self.service is None or not self.value("auth_file"):
            return None
        path = posixpath.join(posixpath.dirname(self.service.config), self.value("auth_file"))
        host = self.service.host
        return host.files[path].as_written if host.origin_of(path) else None

    @property
    def listed_users(self) -> dict[str, str]:
        """The password or hash of each user in ``auth_file``."""
        return auth_file_entries(self.auth_file.text) if self.auth_file else {}


def pgbouncer_of(service: HostService) -> PgbouncerConfig:
    """Return the configuration that the user wrote for a service."""
    files = service.host.files
    file = parse_pgbouncer(service.config, lambda path: files[path].as_written if path in files else None)
    return PgbouncerConfig(file, service)


def pgbouncer_in_lab(service: HostService) -> PgbouncerConfig:
    """Return a PgBouncer service's configuration as the lab runs it, including any settings that Outlast added."""
    host = service.host
    file = parse_pgbouncer(service.config, lambda path: host.source(path) if path in host.files else None)
    return PgbouncerConfig(file, service)


def pgbouncer_in(source: Source) -> PgbouncerConfig:
    """Return the configuration in one file, without those that it includes."""
    return PgbouncerConfig(parse_pgbouncer("", {"": source}.get))
