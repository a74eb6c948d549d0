"""Finds and reads the postgresql.conf, postgresql.auto.conf and pg_hba.conf of a host's server."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from typing import Final

from outlast._internal.deployment.formats.conf import INCLUDED_MAX, include_target, included_paths, parse_conf
from outlast._internal.deployment.formats.conf_units import as_boolean, as_number
from outlast._internal.deployment.formats.hba import hba_lines, include_of
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.hosts import DATA_FILES, StackHost
from outlast._internal.deployment.model.conf_files import read_settings, syntax_errors
from outlast._internal.deployment.releases import version_in, version_key
from outlast._internal.deployment.services import HostService

SEED_DIRECTORY: Final = "/etc/outlast/data"
"""The directory on a lab host for the user's files that belong in Patroni's data directory.

It is used if the files are not arranged by host. They are copied after initdb, which needs an empty directory.
"""
CONFIG_FILES: Final = "/etc/outlast/config-files"
"""Where the user's ``config_dir`` files are kept during Patroni's bootstrap.

The bootstrap would change or reject these files if they stayed in place.
"""
_AUTO_CONF: Final = "postgresql.auto.conf"
_VERSIONED: Final = ("data_directory", "hba_file", "ident_file", "external_pid_file")
"""The parameters whose values are paths that usually contain PostgreSQL's major version."""
_SWITCHES: Final = {"fsync": "on", "synchronous_commit": "on", "wal_log_hints": "off"}
_COMMIT_LEVELS: Final = ("local", "remote_write", "remote_apply")
_AMOUNTS: Final = {
    "max_standby_streaming_delay": ("30s", "ms"),
    "max_slot_wal_keep_size": ("-1", "MB"),
    "wal_keep_size": ("0", "MB"),
    "wal_retrieve_retry_interval": ("5s", "ms"),
    "wal_sender_timeout": ("60s", "ms"),
}
"""The default of each numeric parameter, and the unit for a value that has no unit."""
_SEGMENT_MB: Final = 16


@dataclass(frozen=True, slots=True)
class ServerFiles:
    """The contents of a PostgreSQL server's own files. The defaults describe a server whose files are unknown.

    Attributes:
        parameters: The settings of postgresql.conf and its includes, overridden by postgresql.auto.conf.
        hba: The lines of pg_hba.conf; see ``read_hba``.
        syntax_errors: The lines of the parameter files that PostgreSQL rejects, each with the reason.
        version: PostgreSQL's major version, if it was observed or the user's paths name it.
    """

    parameters: FileSettings = field(default_factory=lambda: FileSettings(FileSetting("postgresql", "")))
    hba: Sequence[FileSetting] = ()
    syntax_errors: Sequence[tuple[FileSetting, str]] = ()
    version: int | None = None


def plain_server_files(postgres: HostService) -> ServerFiles:
    """Return the files of a server that has its own service, as it does under repmgr and Pgpool-II."""
    host, stated = postgres.host, postgres.settings()
    directory = posixpath.dirname(postgres.config)
    data = stated.get("data_directory") or directory
    hba_file = stated.get("hba_file") or posixpath.join(directory, "pg_hba.conf")
    # Infer the version only from paths that the user wrote, not from paths that the lab has chosen.
    paths = list(postgres.argv) if postgres.has_own_unit else []
    if host.origin_of(postgres.config).endswith(postgres.config):
        paths.append(postgres.config)
    return _read(
        host, _users_main_file(postgres), _find(host, [data, directory], _AUTO_CONF), hba_file, paths
    )


def _users_main_file(postgres: HostService) -> str:
    """Return the path on the host of the postgresql.conf that the user wrote.

    If the user's files are not arranged by host, the server's main file is one that Outlast generated, and that
    file includes the user's.
    """
    host, main = postgres.host, postgres.config
    lines = () if host.origin_of(main) else parse_conf(host.text(main))
    included = (include_target(main, line.value) for line in lines if line.name == "include" and line.value)
    return next(filter(host.origin_of, included), main)


def patroni_server_files(
    host: StackHost, *, data_dir: str, config_dir: str = "", custom_conf: str = "", hba_file: str = ""
) -> ServerFiles:
    """Return the PostgreSQL files on top of which Patroni puts its own settings.

    The keyword arguments are Patroni's settings of the same names, or "" if they are not set.
    """
    directories = list(filter(None, (config_dir, CONFIG_FILES, SEED_DIRECTORY, data_dir, DATA_FILES)))
    names = [custom_conf] if custom_conf else ["postgresql.base.conf", "postgresql.conf"]
    main = _find(host, directories, *names)
    stated = hba_file or read_settings(host, "postgresql", main)["hba_file"].value
    rules = _find(host, directories, stated or "pg_hba.conf")
    if stated and data_dir and not rules:
        rules = stated.replace(data_dir.rstrip("/"), SEED_DIRECTORY, 1)
    return _read(host, main, _find(host, directories, _AUTO_CONF), rules, [])


def data_directory_files(host: StackHost, data: str, pg_ctl: str) -> ServerFiles:
    """Return the files of a server whose postgresql.conf is in its data directory, as it is under pg_autoctl."""
    main = _find(host, [data], "postgresql.conf")
    hba_file = read_settings(host, "postgresql", main)["hba_file"].text or "pg_hba.conf"
    return _read(host, main, _find(host, [data], _AUTO_CONF), posixpath.join(data, hba_file), [pg_ctl, data])


def loose_server_files(loose: HostService, *, may_be_unused: bool) -> ServerFiles:
    """Return the contents of a postgresql.conf or pg_hba.conf whose host is not known.

    The file may be only a fragment, so no setting is reported as missing from it. If ``may_be_unused`` is true,
    every setting is marked as uncertain.
    """

    def weighed(at: FileSetting) -> FileSetting:
        return replace(at, is_certain=at.is_certain and not may_be_unused)

    if loose.program == "pg_hba":
        return ServerFiles(hba=[weighed(line) for line in read_hba(loose.host, loose.config)])
    server = _read(loose.host, loose.config, "", "", [])
    entries = {name: weighed(at) for name, at in server.parameters.entries.items()}
    # Report syntax errors only for a file with the usual name, because a file of another format may merely
    # mention a parameter.
    is_named = fnmatchcase(loose.config, "*/postgresql*.conf")
    errors = [(weighed(at), reason) for at, reason in server.syntax_errors if is_named]
    return ServerFiles(FileSettings(FileSetting("postgresql", ""), entries), (), errors, server.version)


def _find(host: StackHost, directories: Sequence[str], *names: str) -> str:
    paths = (posixpath.normpath(posixpath.join(place, name)) for name in names for place in directories)
    return next((path for path in paths if path in host.files), "")


def _read(host: StackHost, main: str, altered: str, hba_file: str, paths: Sequence[str]) -> ServerFiles:
    files = [main] if altered == main else [main, altered]
    parameters = read_settings(host, "postgresql", *files)
    named = [*paths, *(parameters[name].value or "" for name in _VERSIONED)]
    return ServerFiles(
        parameters,
        read_hba(host, posixpath.normpath(hba_file)),
        syntax_errors(host, "postgresql", *files),
        major_version(host, *named),
    )


def parameter_values(parameters: FileSettings) -> dict[str, str]:
    """Return some parameters that affect the outcome of a failover. A missing or invalid one gets its default."""
    values = {}
    for name, default in _SWITCHES.items():
        is_on = as_boolean(parameters[name].text)
        if is_on is None:
            values[name] = default
        else:
            values[name] = "on" if is_on else "off"
    if parameters["synchronous_commit"].word in _COMMIT_LEVELS:
        values["synchronous_commit"] = parameters["synchronous_commit"].word
    for name, (default, unit) in _AMOUNTS.items():
        stated = "".join(parameters[name].text.split())
        values[name] = default if as_number(stated, unit) is None else stated
    if not parameters["wal_keep_size"] and (segments := as_number(parameters["wal_keep_segments"].text)):
        values["wal_keep_size"] = f"{segments * _SEGMENT_MB:.0f}MB"
    return values


def major_version(host: StackHost, *paths: str) -> int | None:
    """Return the major version of a host's PostgreSQL: as it was observed, or else from the first path that has one."""
    versions = [host.versions.get("postgres"), *map(version_in, paths)]
    return next((key[0] for version in versions if (key := version_key(version or ""))), None)


def read_hba(host: StackHost, path: str) -> list[FileSetting]:
    """Return the lines of a user's pg_hba.conf.

    An include directive is followed by the included lines. The directive is marked as uncertain if it matches
    no file.
    """
    opened: list[str] = []

    def walk(current: str, depth: int) -> Iterator[FileSetting]:
        opened.append(current)
        source = host.files[current].as_written
        for number, line in hba_lines(source.text):
            include, others = include_of(line), []
            if include and depth <= INCLUDED_MAX:  # PostgreSQL itself refuses more than ten levels
                others = included_paths(include[0], include_target(current, include[1]), host.files)
            yield FileSetting("pg_hba", source.file, number, ("pg_hba",), line, not include or bool(others))
            for other in others:
                # Skip a file that was already included: repeating its rules has no effect.
                if other not in opened:
                    yield from walk(other, depth + 1)

    return list(walk(path, 0)) if host.origin_of(path) else []
