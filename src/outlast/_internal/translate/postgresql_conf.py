"""postgresql.conf, postgresql.auto.conf and recovery.conf: parameters, synchronous standbys and the upstream server.

Source: PostgreSQL manual, "Server Configuration".
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.config.importers.assignments import Assignment
from outlast._internal.base.config.importers.base import Action, At, Source, shown
from outlast._internal.deployment.formats.addresses import is_address
from outlast._internal.deployment.formats.conf import AUTO_CONF
from outlast._internal.deployment.formats.conf_units import as_boolean
from outlast._internal.deployment.formats.values import connection_options
from outlast._internal.deployment.releases import version_in
from outlast._internal.translate.conf_file import last_lines, read_conf
from outlast._internal.translate.draft import Draft, DraftNode
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.postgres import take_parameters, take_version
from outlast._internal.translate.synchronous import parse_standby_names, take_standby_names
from outlast._internal.translate.topology import nodes_on

IN_POSTGRESQL_CONF: Final = "set in postgresql.conf, which was not imported"
"""The reason that other importers give when a setting is unknown because it is in postgresql.conf.

If a postgresql.conf is imported too, the ``Draft.unknown`` entries with this reason are cancelled.
"""
_NAMES: Final = "synchronous_standby_names"
_TYPICAL: Final = re.compile(
    r"^[ \t]*(wal_level|max_wal_senders|shared_buffers|hot_standby|primary_conninfo|max_connections|standby_mode"
    rf"|{_NAMES}|synchronous_commit|shared_preload_libraries)[ \t]*=",
    re.MULTILINE,
)
_DEFAULTS: Final = {
    "wal_sender_timeout": "60s",
    "wal_receiver_timeout": "60s",
}
"""PostgreSQL's defaults for the timeouts that matter in a failure and that labs normally shorten."""
_NO_STANDBYS: Final = {"wal_level": "minimal", "max_wal_senders": "0"}
_OWN_NODE: Final = ("primary_conninfo", _NAMES)


class PostgresqlImporter:
    """Reads one server's postgresql.conf, postgresql.auto.conf or recovery.conf."""

    name = "postgresql"
    rank = 80

    def fits(self, source: Source) -> bool:
        """Return whether the file has one of PostgreSQL's file names, or sets a typical PostgreSQL parameter."""
        named = re.fullmatch(r"postgresql.*\.conf|recovery\.conf", source.name)
        return named is not None or _TYPICAL.search(source.text) is not None

    def read(self, source: Source, draft: Draft) -> None:
        """Import the file's settings. Also infer the cluster manager and the nodes, unless other files name them."""
        lines = _server_lines(draft, _with_siblings(source))
        if not lines:
            draft.warn(At(source.file, None, ""), "this file sets no parameters", harmless=True)
            return
        _claim(draft, source, lines)
        if all(node.at.key.lower() in _OWN_NODE for node in draft.nodes):
            _take_nodes(draft, lines)
        is_complete, at = source.name not in (AUTO_CONF, "recovery.conf"), At(source.file, None, "")
        with draft.copy_of("postgresql.conf" if is_complete else source.name, at):
            _take_settings(draft, lines, is_complete=is_complete)
        if is_complete and draft.system not in ("patroni", "pg_auto_failover"):
            _note_missing(draft, lines, at)


def _note_missing(draft: Draft, lines: Mapping[str, Assignment], at: At) -> None:
    """Record a difference for each setting that the lab needs but that the user's file omits or sets differently."""
    if "listen_addresses" not in lines:
        draft.differ(
            at,
            "listen_addresses is not set, so it is localhost",
            "the lab's servers accept remote connections",
        )
    if "port" not in lines and any(node.ports - {5432} for node in draft.nodes):
        draft.differ(
            at,
            "port is not set, but other files expect a port other than 5432",
            "the lab uses 5432 everywhere",
        )
    if line := lines.get("primary_conninfo"):
        options = connection_options(line.value)
        for name in ("host", "application_name"):
            if name in options and not nodes_on(draft, options[name]):
                draft.differ(
                    line.at, f"the {name} in primary_conninfo is not a node's", "the lab sets its own"
                )
    preload = lines.get("shared_preload_libraries")
    if draft.system == "repmgr" and not (preload and re.search(r"\brepmgr\b", preload.value)):
        draft.differ(
            preload.at if preload else at, "shared_preload_libraries lacks repmgr", "the lab preloads it"
        )


def take_server_lines(draft: Draft, lines: Mapping[str, Assignment]) -> None:
    """Import all the settings of one server, without inferring the nodes or the cluster manager from them."""
    _take_settings(draft, lines, is_complete=True)


def _with_siblings(source: Source) -> list[Source]:
    """Return ``source`` and the other configuration files in its directory that PostgreSQL reads with it.

    The import then reads the same lines, whichever of these files the user passed.
    """
    names, path = ("postgresql.conf", AUTO_CONF, "recovery.conf"), Path(source.file)
    if path.name not in names:
        return [source]
    return [
        source if name == path.name else Source.read(str(path.with_name(name)))
        for name in names
        if name == path.name or path.with_name(name).is_file()
    ]


def _server_lines(draft: Draft, sources: Sequence[Source]) -> dict[str, Assignment]:
    auto_last = sorted(sources, key=lambda source: source.name == AUTO_CONF)
    return last_lines((line for source in auto_last for line in read_conf(source, draft).values()), draft)


def _claim(draft: Draft, source: Source, lines: Mapping[str, Assignment]) -> None:
    at, preload = At(source.file, None, ""), lines.get("shared_preload_libraries")
    if preload is not None and re.search(r"\brepmgr", preload.value):
        draft.claim("repmgr", 6, preload.at)
    elif "overwritten by Patroni" in source.text:
        draft.claim("patroni", 6, at)
    elif "postgresql-auto-failover" in source.text or "pgautofailover_" in source.text:
        draft.claim("pg_auto_failover", 6, at)
    elif not draft.claims:
        draft.claim("streaming", 1, at)


def _take_nodes(draft: Draft, lines: Mapping[str, Assignment]) -> None:
    """Add the primary, the standbys in ``synchronous_standby_names``, and the standby that this file belongs to."""
    if (line := lines.get("primary_conninfo")) and line.value:
        options = connection_options(line.value)
        primary, host = _primary(draft, line.at), options.get("host", "").split(",")[0]
        if not primary.hosts and re.fullmatch(r"[A-Za-z][\w-]{0,62}", host) and host != "localhost":
            _name(draft, primary, host)
        elif is_address(host):
            primary.hosts.add(host)
        own = options.get("application_name", "")
        if own or not any(node.hosts for node in draft.nodes[1:]):
            _standby(draft, own, line.at)
    if line := lines.get(_NAMES):
        try:
            wanted = parse_standby_names(line.value)
        except ValueError:
            return  # _take_settings() reports the invalid value
        if wanted is None:
            return
        if named := [name for name in wanted.names if name != "*"]:
            _primary(draft, line.at)
            for name in named:
                _standby(draft, name, line.at)
        while "*" in wanted.names and (wanted.count > 2 or named) and len(draft.nodes) <= wanted.count:
            draft.node("", "", None, line.at)
    if draft.nodes:
        draft.assume(Fact.NODES, "the primary and the standbys that these files mention")


def _primary(draft: Draft, at: At) -> DraftNode:
    if not draft.nodes:
        draft.node("", "", None, at).role = "primary"
    return draft.nodes[0]


def _standby(draft: Draft, name: str, at: At) -> None:
    """Add a standby unless it is known already. If an unnamed standby exists, give it this name instead."""
    if any(name in node.hosts or (not name and node.at == at and node.role is None) for node in draft.nodes):
        return
    unnamed = next((node for node in draft.nodes[1:] if not node.hosts), None)
    if name and unnamed is not None:
        _name(draft, unnamed, name)
    else:
        draft.node(name, "", None, at)


def _name(draft: Draft, node: DraftNode, name: str) -> None:
    node.hosts.add(name)
    if re.fullmatch(r"[A-Za-z0-9]([\w-]{0,61}[A-Za-z0-9])?", name) and all(
        other.name != name for other in draft.nodes
    ):
        node.name = name


def _take_settings(draft: Draft, lines: Mapping[str, Assignment], *, is_complete: bool) -> None:
    values = {name: line.value for name, line in lines.items()}
    for name, line in lines.items():
        if line.value.lower() == _NO_STANDBYS.get(name) or (name, as_boolean(line.value)) == (
            "hot_standby",
            False,
        ):
            reason = (
                f"{name} = {shown(line.value)} is not applied, because a lab's standbys must stream WAL and serve "
                "reads"
            )
        elif name == "recovery_min_apply_delay" and re.match(r"0*[1-9]", line.value):
            reason = f"this standby delays WAL replay by {shown(line.value)}, but the lab's standbys do not"
        else:
            continue
        draft.leave_out(line.at, reason)
        draft.warn(line.at, reason)
        del values[name]
    if values.pop(_NAMES, None) is not None:
        _take_sync(draft, lines[_NAMES], values.get("synchronous_commit"))
    elif is_complete and draft.system in ("streaming", "repmgr", "pgpool"):
        draft.default(("sync",), "off", "PostgreSQL's default")
        for note in draft.notes:
            if note.action is Action.LEFT_OUT and note.at.key in ("include", "include_dir"):
                draft.unknown(Fact.SYNC, "may be set in an included file that is missing", note.at)
    if is_complete:
        draft.supply(IN_POSTGRESQL_CONF)
    if "repmgr" in (preload := values.get("shared_preload_libraries", "")):
        others = [name for name in re.findall(r"[^,\s]+", preload) if not name.startswith("repmgr")]
        values["shared_preload_libraries"] = ",".join(others)
        if not others:
            del values["shared_preload_libraries"]
            draft.accept(lines["shared_preload_libraries"].at, "a repmgr lab preloads repmgr")
    take_parameters(draft, values, lambda name: lines[name].at)
    if directory := values.get("data_directory"):
        draft.data_directories.setdefault("server", {})[directory.rstrip("/")] = lines["data_directory"].at
    for name in ("data_directory", "hba_file", "cluster_name"):
        if ("production_version",) not in draft.settings and (version := version_in(values.get(name, ""))):
            take_version(draft, version, lines[name].at)
    if is_complete:
        for name, value in _DEFAULTS.items():
            draft.default(("postgresql", "parameters", name), value, "PostgreSQL's default")


def _take_sync(draft: Draft, line: Assignment, commit: str | None) -> None:
    mode, stated_at = draft.settings.get(("sync",), ("off", line.at))
    is_managed = draft.system == "pg_auto_failover" or (draft.system == "patroni" and mode != "off")
    if is_managed and stated_at.key.lower() != _NAMES:
        draft.leave_out(line.at, "the cluster manager sets this parameter", harmless=True)
        return
    if not line.value.strip():
        draft.default(("sync",), "off", f"{_NAMES} is empty")
    elif mode == "off":
        draft.retract(
            ("sync",), f"{line.at.file}:{line.at.line} enables synchronous replication anyway", harmless=True
        )
    take_standby_names(draft, line.at, line.value, commit)
