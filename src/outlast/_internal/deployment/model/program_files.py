"""Which of the user's files the programs read, in which format, and which scripts those files run."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.commands import command_lines, invocations, with_constants
from outlast._internal.deployment.formats.etcd import is_configuration_file
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.hosts import HostFile, StackHost
from outlast._internal.deployment.model.conf_files import read_settings, unread_includes
from outlast._internal.deployment.model.keepalived import keepalived_of
from outlast._internal.deployment.model.pgbouncer import pgbouncer_of
from outlast._internal.deployment.services import HostService

_KINDS: Final = {"repmgrd": "repmgr", "postgres": "postgresql"}
"""The name of each program's file format, for the programs whose format has a different name."""
_RUN_BY_A_SHELL: Final = ("postgresql", "repmgr", "pgpool", "haproxy", "script")
"""The formats of the files whose configured commands are run through system() or execvp().

Both functions fall back to sh if the kernel cannot execute a file, such as a script without a ``#!`` line.
"""


@dataclass(frozen=True, slots=True)
class ProgramFile:
    """A user's file that a program reads. ``kind`` is its format, such as ``haproxy`` or ``environment``."""

    kind: str
    host: StackHost
    file: HostFile


@dataclass(frozen=True, slots=True)
class ScriptCall:
    """A command that names a program by its absolute path.

    Attributes:
        at: The file and line of the command. ``at.text`` is the program's path.
        is_wrapped: Whether the path is an argument of an interpreter, ``env`` or the like.
        has_shell: Whether sh runs the file if the kernel cannot execute it, as when it lacks a ``#!`` line.
    """

    at: FileSetting
    host: StackHost
    is_wrapped: bool
    has_shell: bool

    @property
    def script(self) -> HostFile | None:
        """The user's file at the called path, or None if the user gave no such file."""
        return self.host.files[self.at.text] if self.host.origin_of(self.at.text) else None


def program_files(services: Sequence[HostService], server_lines: Iterable[FileSetting]) -> list[ProgramFile]:
    """Return the user's files that some services read, once for each host.

    Args:
        server_lines: The settings that were read from PostgreSQL's configuration and pg_hba files. They are used
            only to learn which files those are.
    """
    kinds = {line.file: line.kind for line in server_lines if line.kind in ("postgresql", "pg_hba")}
    for service in services:
        for origin, kind in _origins(service):
            kinds.setdefault(origin, kind)
    # Drop the files that Outlast generated. They have no origin (a path on this machine).
    kinds.pop("", None)
    hosts = {id(service.host): service.host for service in services}
    return [
        ProgramFile(kinds[file.origin], host, file)
        for host in hosts.values()
        for file in host.files.values()
        if file.origin in kinds
    ]


def files_beyond_limit(services: Sequence[HostService], files: Iterable[ProgramFile]) -> list[str]:
    """Return the user's files that are included, but that Outlast does not read because there are too many."""
    unread: list[str] = []
    for owner in files:
        if owner.kind in ("postgresql", "repmgr", "pgpool"):
            host = owner.host
            main = next(path for path, file in host.files.items() if file is owner.file)
            unread += map(host.origin_of, unread_includes(host, owner.kind, main))
    for service in services:
        if service.program == "keepalived" and service.config in service.host.files:
            unread += map(service.host.origin_of, keepalived_of(service).file.unread)
        elif service.program == "pgbouncer":
            unread += map(service.host.origin_of, pgbouncer_of(service).file.unread)
    return list(dict.fromkeys(filter(None, unread)))


def _origins(service: HostService) -> Iterator[tuple[str, str]]:
    """Yield the path on this machine and the format of each file that a service reads, possibly with repeats."""
    host, kind = service.host, _KINDS.get(service.program, service.program)
    for origin in map(host.origin_of, service.unit.paths):
        # Check the suffix, because a unit may have been generated from a Compose file, which is not a unit file.
        if origin.endswith((".service", ".conf")):
            yield origin, "unit"
    for path in service.unit.all("EnvironmentFile"):
        yield host.origin_of(path.lstrip("-")), "environment"
    if not kind or service.config not in host.files:
        return
    paths = [service.config, *service.more_configs]
    if kind == "keepalived":
        paths = keepalived_of(service).file.paths
    elif kind == "pgbouncer":
        pooler = pgbouncer_of(service)
        paths = pooler.file.paths
        yield host.origin_of(pooler.value("auth_file")), "userlist"
    elif kind in ("repmgr", "pgpool"):
        yield from ((line.file, kind) for line in read_settings(host, kind, service.config).entries.values())
    elif kind == "etcd":
        kind = _format_for_etcd(host.files[service.config].as_written)
    yield from ((host.origin_of(path), kind) for path in paths)


def _format_for_etcd(source: Source) -> str:
    """Return the format of the file with etcd's options: ``etcd``, ``compose``, ``unit`` or ``environment``."""
    if is_configuration_file(source.text):
        return "etcd"
    if source.file.endswith((".yml", ".yaml")):
        return "compose"
    return "unit" if source.file.endswith(".service") else "environment"


def script_calls(services: Sequence[HostService], files: Iterable[ProgramFile]) -> list[ScriptCall]:
    """Return the commands in ``files`` that call a program by its absolute path.

    The commands of keepalived's services are included. Called scripts are searched too, recursively.
    """
    calls = [call for file in files for call in _calls_in(file)]
    for service in services:
        if service.program == "keepalived":
            for command in keepalived_of(service).commands:
                calls += _calls(command, service.host)
    followed: set[tuple[str, str]] = set()
    for call in calls:  # The list grows during the loop.
        place = (call.host.name, call.at.text)
        if call.script and call.script.as_written.text.startswith("#!") and place not in followed:
            followed.add(place)
            calls += _calls_in(ProgramFile("script", call.host, call.script))
    return calls


def _calls_in(owner: ProgramFile) -> Iterator[ScriptCall]:
    source = owner.file.as_written
    text = with_constants(source.text) if owner.kind == "script" else source.text
    for line in command_lines(text):
        yield from _calls(
            FileSetting(owner.kind, source.file, line.line, (line.setting,), line.text), owner.host
        )


def _calls(command: FileSetting, host: StackHost) -> Iterator[ScriptCall]:
    if "/" not in command.text:
        return
    has_shell = command.kind in _RUN_BY_A_SHELL or command.key.endswith("_command")
    for call in invocations(command.text):
        if call.program.startswith("/"):
            at = FileSetting(command.kind, command.file, command.line, command.path, call.program)
            yield ScriptCall(at, host, call.is_wrapped, has_shell or bool(call.sudo_user))
