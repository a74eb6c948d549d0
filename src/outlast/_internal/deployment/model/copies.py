"""Normalises each program's settings, so that the files of different hosts can be compared.

Normalising removes comments, whitespace, quotes, the order of lines, the choice of a unit and the case of most values.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final, NamedTuple

from outlast._internal.deployment.formats.conf_units import as_boolean, as_number
from outlast._internal.deployment.formats.haproxy.sections import Line
from outlast._internal.deployment.formats.haproxy.words import seconds_of
from outlast._internal.deployment.formats.hba import parse_rule
from outlast._internal.deployment.formats.keepalived import KeepalivedStatement
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.formats.unknown import is_known
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.haproxy import HaproxyConfig, setting_at
from outlast._internal.deployment.model.keepalived import PASSWORD_LENGTH
from outlast._internal.deployment.model.parameter_types import parameter_types
from outlast._internal.deployment.model.pgbouncer import PgbouncerConfig

_PGPOOL_MILLISECONDS: Final = ("connect_timeout", "delay_threshold_by_time")
_AUTOCTL_OWN_KEYS: Final = ("postgresql.username", "postgresql.host", "replication.backup_directory")
"""What pg_autoctl fills in differently on each node, or only on the first."""
_HAPROXY_INTERVALS: Final = ("inter", "fastinter", "downinter", "agent-inter", "slowstart")


class ComparableSetting(NamedTuple):
    """A setting's normalised name and value.

    Attributes:
        name: The names of the enclosing sections, followed by the key.
    """

    name: tuple[str, ...]
    value: str

    @property
    def is_seed(self) -> bool:
        """Whether Patroni reads the setting only to create a cluster, so that most hosts may omit it."""
        return self.name[0] == "bootstrap"


ComparableFile = dict[ComparableSetting, FileSetting]


def comparable_files(deployment: Deployment) -> Iterator[tuple[str, list[ComparableFile]]]:
    """Yield, for each kind of file, its program and all hosts' normalised files. A shared file counts once."""
    # pg_autoctl generates some parameters from a host's memory and role, and pg_hba.conf lines for each node's peers.
    servers = [node.own_parameters for node in deployment.keepers]
    groups: list[tuple[str, list[FileSettings]]] = [
        ("patroni", [node.local.settings for node in deployment.patroni.nodes]),
        ("patroni", [node.files.parameters for node in deployment.patroni.nodes]),
        ("postgres", servers or [server.parameters for server in deployment.plain_servers.values()]),
        ("repmgrd", [node.settings for node in deployment.repmgr_nodes]),
        ("pgpool", [pgpool.settings for pgpool in deployment.pgpools]),
        ("etcd", [member.options for member in deployment.stores.etcd_members]),
        ("zookeeper", [server.settings for server in deployment.stores.zookeeper_servers]),
        ("vip-manager", [manager.settings for manager in deployment.vip_managers]),
    ]
    for program, group in groups:
        yield program, _distinct(_of_settings(filter(is_known, file.entries.values())) for file in group)
    yield "pg_autoctl", _distinct(_of_autoctl(node.settings) for node in deployment.keepers)
    yield "pg_hba", _distinct(_of_hba(node.hba) for node in deployment.nodes)
    yield "haproxy", _distinct(map(_of_haproxy, deployment.haproxy))
    yield "pgbouncer", _distinct(map(_of_pgbouncer, deployment.pgbouncer))
    yield "keepalived", _distinct(_of_keepalived(config.file.root) for config in deployment.keepalived)


def _distinct(files: Iterable[ComparableFile]) -> list[ComparableFile]:
    by_origins = {frozenset(at.file for at in file.values()) - {""}: file for file in files}
    return [file for origins, file in by_origins.items() if origins]


def _plain(value: object, unit: str = "") -> str:
    """Return the canonical form of a boolean, a quantity or a string."""
    if (number := as_number(value, unit, is_integer=False)) is not None:
        return str(float(number))
    if (switch := as_boolean(value)) is not None:
        return str(float(switch))
    return " ".join(re.sub(r"\s*,\s*", ",", str(value)).lower().split())


def _unit_of(setting: FileSetting) -> str:
    name = str(setting.path[-1]).lower()
    if setting.kind == "pgpool":
        return "ms" if name in _PGPOOL_MILLISECONDS else "s"
    if setting.kind == "postgresql" or "parameters" in setting.path:
        return "".join(form.unit for form in parameter_types().get(name, ())[-1:])
    return ""


def comparable_value(setting: FileSetting) -> str:
    """Return the canonical form of a setting's value, or "" if the setting is missing."""
    if not setting:
        return ""
    if isinstance(setting.value, list):
        return str([comparable_value(replace(setting, value=item)) for item in setting.value])
    if "pg_hba" in setting.path:
        return _hba_value(setting.text)
    if setting.kind == "patroni" and setting.path == ("namespace",):
        return setting.text.strip("/")
    return _plain(setting.value, _unit_of(setting))


def _hba_value(line: str) -> str:
    try:
        rule = parse_rule(line)
    except ValueError:
        rule = None
    return _plain(rule or line.partition("#")[0])


def _of_settings(settings: Iterable[FileSetting]) -> ComparableFile:
    """Normalise the scalar settings of a file. pg_hba lines are omitted, because they are compared separately."""
    return {
        ComparableSetting(_name_of(setting), comparable_value(setting)): setting
        for setting in settings
        if setting.path and not isinstance(setting.value, dict | list) and "pg_hba" not in setting.path
    }


def _of_autoctl(settings: FileSettings) -> ComparableFile:
    return _of_settings(at for key, at in settings.entries.items() if at and key not in _AUTOCTL_OWN_KEYS)


def _name_of(setting: FileSetting) -> tuple[str, ...]:
    return tuple(part.lower() for part in setting.path if isinstance(part, str))


def _of_hba(lines: Iterable[FileSetting]) -> ComparableFile:
    written = (line for line in lines if "# Auto-generated by pg_auto_failover" not in line.text)
    return {ComparableSetting(("pg_hba",), _hba_value(line.text)): line for line in written}


def _of_haproxy(haproxy: HaproxyConfig) -> ComparableFile:
    file: ComparableFile = {}
    for section in haproxy.sections:
        for line in section.lines:
            length = (
                2 if line.words[0] in ("server", "timeout", "option", "http-check", "stats", "acl") else 1
            )
            name = (section.kind, section.name, *line.words[:length])
            file[ComparableSetting(name, _haproxy_value(line))] = setting_at(line.at)
    return file


def _haproxy_value(line: Line) -> str:
    if line.words[0] == "timeout":
        return str(seconds_of(line.words[-1]) or line.words[-1])
    if line.words[0] not in ("server", "default-server"):
        return " ".join(line.words)
    options = {
        name: (seconds_of(value) or value) if name in _HAPROXY_INTERVALS else value
        for name, value in line.server_options()
    }
    address = line.words[2:3] if line.words[0] == "server" else ()
    return str([*address, *sorted(options.items())])


def _of_pgbouncer(pooler: PgbouncerConfig) -> ComparableFile:
    file = _of_settings(pooler.settings.entries.values())
    for name, database in pooler.databases.items():
        options = {**database.options, "port": database.port, "dbname": database.dbname}
        file[ComparableSetting(("databases", name), str(sorted(options.items())))] = database.at
    return file


def _of_keepalived(root: KeepalivedStatement) -> ComparableFile:
    file: ComparableFile = {}
    for block in root.block:
        inner = [statement for outer in block.block for statement in outer.block]
        for statement in (*block.block, *inner):
            arguments = statement.words[1:]
            if statement.keyword == "auth_pass":
                arguments = (statement.argument[:PASSWORD_LENGTH],)
            setting = ComparableSetting((*block.words, statement.keyword), " ".join(map(_plain, arguments)))
            file[setting] = FileSetting("keepalived", statement.file, statement.line)
    return file
