"""Imports pgbouncer.ini, the connection pooler's settings. Source: PgBouncer's manual, "Configuration"."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from outlast._internal.base.config.formats.text import without_comment
from outlast._internal.base.config.importers.assignments import Assignment
from outlast._internal.base.config.importers.base import At, Source, is_secret, shown
from outlast._internal.deployment.formats.addresses import WILDCARDS, machine_of
from outlast._internal.deployment.formats.pgbouncer import (
    GENERAL,
    INCLUDE,
    PgbouncerFile,
    PgbouncerLine,
    PgbouncerReader,
    options_of,
)
from outlast._internal.deployment.formats.values import words_of
from outlast._internal.deployment.model.pgbouncer import PgbouncerConfig
from outlast._internal.deployment.model.pgbouncer_values import expected_instead
from outlast._internal.translate.conf_file import included, last_lines
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Precedence
from outlast._internal.translate.topology import may_reach, nodes_on

_OURS: Final = (
    "listen_addr",
    "listen_port",
    "unix_socket_dir",
    "unix_socket_mode",
    "unix_socket_group",
    "pidfile",
)
_FILES: Final = (
    "logfile",
    "syslog",
    "syslog_ident",
    "syslog_facility",
    "service_name",
    "job_name",
    "conffile",
)
_AUTH: Final = (
    "auth_type",
    "auth_file",
    "auth_query",
    "auth_dbname",
    "auth_hba_file",
    "auth_user",
    "auth_ident_file",
)
_USERS: Final = ("admin_users", "stats_users", "user")
_SECTIONS: Final = ("pgbouncer", "databases", "users")
_BUILT_IN: Final = ("postgres", "template0", "template1", "pgbouncer")
_DEFAULTS: Final = {
    "pool_mode": "session",
    "max_client_conn": "100",
    "server_connect_timeout": "15",
    "server_login_retry": "15",
    "query_wait_timeout": "120",
    "tcp_user_timeout": "0",
}
"""PgBouncer's defaults for the settings where a lab uses a different default."""
_OF_POOL: Final = {
    **{name: name for name in ("pool_mode", "min_pool_size", "reserve_pool_size", "server_lifetime")},
    **{name: name for name in ("max_db_connections", "max_user_connections")},
    "pool_size": "default_pool_size",
    "reserve_pool": "reserve_pool_size",
}
"""Maps each option of a ``[databases]`` or ``[users]`` entry to the ``[pgbouncer]`` setting that it overrides."""
_DATABASE: Final = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9_-]{0,61}[A-Za-z0-9])?")


class PgbouncerImporter:
    """Reads a pgbouncer.ini."""

    name = "pgbouncer"
    rank = 70

    def fits(self, source: Source) -> bool:
        """Return whether the file has a ``[pgbouncer]`` section."""
        return re.search(r"^[ \t]*\[pgbouncer\]", source.text, re.M) is not None

    def read(self, source: Source, draft: Draft) -> None:
        """Import the pool's settings as they apply to the application's database."""
        draft.service("pgbouncer", "pgbouncer", At(source.file, None, ""))
        file = PgbouncerFile(source.file, list(_expanded(source, draft, PgbouncerReader(), [])))
        lines = [_assignment(draft, line) for line in file.lines if line.is_setting]
        settings, databases, users = (
            last_lines((line for line in lines if line.section == section), draft) for section in _SECTIONS
        )
        for name in settings.keys() & PgbouncerConfig(file).reset_settings:
            draft.leave_out(settings.pop(name).at, "a later [pgbouncer] header resets it", harmless=True)
        for line in lines:
            if line.section not in _SECTIONS:
                draft.leave_out(line.at, f"the lab's PgBouncer does not support the [{line.section}] section")
        at = At(source.file, None, "")
        with draft.copy_of(self.name, at):
            for line in settings.values():
                _setting(draft, line)
            database = _database(draft, databases)
            _pool(draft, database, users)
        pgbouncer_defaults(draft)
        _compare_target(draft, database, at)
        _compare_address(draft, settings.get("listen_addr"), at)


def _compare_target(draft: Draft, database: Assignment | None, at: At) -> None:
    """Record a difference if PgBouncer connects to anything other than HAProxy's write port."""
    lab = "the lab's PgBouncer connects through HAProxy, which follows the primary"
    if database is None:
        draft.differ(at, "PgBouncer has no databases", lab, replaces="routing")
        return
    options = options_of(database.value)
    host, port = _server(database)
    is_write_port = port in (str(number) for number, purpose in draft.binds.items() if not purpose)
    is_write_port &= all(may_reach(word, draft.proxy_hosts) for word in words_of(host))
    is_local = host.startswith("/") or machine_of(host) == "localhost"
    if not is_write_port or (
        port == "5432" if is_local else any(nodes_on(draft, word) for word in words_of(host))
    ):
        draft.differ(
            database.at, f"PgBouncer connects to {shown(host)}, port {shown(port)}", lab, replaces="routing"
        )
    for option in sorted(
        options.keys() - {"host", "port", "dbname", "user", "password", "auth_user", *_OF_POOL}
    ):
        draft.differ(database.at, f"the database has the option {shown(option)}", "the lab omits it")


def _compare_address(draft: Draft, line: Assignment | None, at: At) -> None:
    lab = "the lab's PgBouncer accepts all clients, on a host of its own"
    hosts = list(words_of(line.value)) if line else []
    if not any(host in WILDCARDS or machine_of(host) != "localhost" for host in hosts):
        draft.differ(line.at if line else at, "PgBouncer accepts only local connections", lab)
    elif line and (
        nodes := [node for host in hosts if host not in WILDCARDS for node in nodes_on(draft, host)]
    ):
        draft.differ(line.at, f"PgBouncer runs on the same host as {nodes[0].name}", lab)


def pgbouncer_defaults(draft: Draft) -> None:
    """Give the imported cluster PgBouncer's own defaults, except for keys that already have a default."""
    for name, value in _DEFAULTS.items():
        draft.default(("pgbouncer", name), value, "PgBouncer's default")


def _expanded(
    source: Source, draft: Draft, reader: PgbouncerReader, seen: list[Path]
) -> Iterator[PgbouncerLine]:
    for line in reader.lines(source):
        if line.name == INCLUDE:
            for other in included(draft, At(line.file, line.line, "include"), line.value, seen):
                yield from _expanded(other, draft, reader, seen)
        elif line.name:
            yield line
        else:
            raise At(line.file, line.line, line.section).error(
                "invalid assignment", hint="each line must be NAME = VALUE, a [section] or a comment"
            )


def _assignment(draft: Draft, line: PgbouncerLine) -> Assignment:
    """Return a setting without its quotes and trailing comment. Record a difference if PgBouncer refuses those."""
    section = line.section.lower()
    at = At(line.file, line.line, f"{section}.{line.name}")
    value = re.sub(r"^'(.*)'$", r"\1", without_comment(line.value).partition(" ;")[0].strip())
    if section == GENERAL and value != line.value and expected_instead(line.name, line.value):
        draft.differ(
            at, f"PgBouncer refuses the quotes or the comment in {line.name}", "the lab removes them"
        )
    return Assignment(at, section, line.name.lower() if section == GENERAL else line.name, value)


def _database(draft: Draft, lines: Mapping[str, Assignment]) -> Assignment | None:
    """Return the ``[databases]`` entry for the application's database, or None if there are no entries.

    For every entry, also record in ``draft`` whether it was imported or left out.
    """
    names = {name: options_of(line.value).get("dbname", name) for name, line in lines.items()}
    known = draft.settings.get(("database",), (None,))[0]
    fitting = [
        entry
        for entry, name in names.items()
        if name == known or (known is None and _DATABASE.fullmatch(name) and name not in _BUILT_IN)
    ]
    chosen = lines.get(next(iter(fitting or (["*"] if "*" in lines else lines)), ""))
    reads = [(_server(chosen)[0], str(port)) for port in draft.binds] if chosen else []
    for entry, line in lines.items():
        if entry == "*" and chosen and _server(line) == _server(chosen):
            draft.accept(line.at, "all databases are routed to the primary")
        elif line is chosen and fitting:
            draft.take(
                line.at, ("database",), names[entry], why="routed through the lab's HAProxy", harmless=True
            )
        else:
            draft.leave_out(
                line.at,
                "a lab has only one application database, in addition to postgres",
                harmless=chosen is not None and _server(line) in (_server(chosen), *reads),
            )
    return chosen


def _server(database: Assignment) -> tuple[str, str]:
    options = options_of(database.value)
    return options.get("host", "localhost"), options.get("port", "5432")


def _pool(draft: Draft, database: Assignment | None, users: Mapping[str, Assignment]) -> None:
    """Import the pool settings of the application's ``[databases]`` and ``[users]`` entries. The latter wins."""
    options = options_of(database.value) if database else {}
    user = users.get(options.get("user") or str(draft.settings.get(("user",), ("",))[0]))
    for precedence, line in enumerate((database, user), start=Precedence.OVERRIDE):
        for option, value in options_of(line.value if line else "").items():
            if line is not None and option in _OF_POOL:
                draft.take(line.at, ("pgbouncer", _OF_POOL[option]), value, precedence=precedence)
    mode = draft.settings.get(("pgbouncer", "pool_mode"), (_DEFAULTS["pool_mode"],))[0]
    for line in users.values():
        if line is not user:
            draft.leave_out(line.at, "a lab has only one application user", harmless=True)
            if (own := options_of(line.value).get("pool_mode", mode)) != mode:
                draft.warn(line.at, f"this user has pool_mode {shown(own)}, but the lab's user has {mode}")


def _setting(draft: Draft, line: Assignment) -> None:
    name = line.name
    if name in _OURS or name in _FILES:
        draft.leave_out(
            line.at, "Outlast manages PgBouncer's listen address and file locations", harmless=True
        )
    elif name in _AUTH or name in _USERS or is_secret(name):
        draft.leave_out(line.at, "the lab has its own roles and passwords", harmless=True)
    elif "_tls_" in name:
        draft.leave_out(
            line.at,
            "your certificates are not imported; set tls=on to generate test certificates",
            harmless=not name.endswith("sslmode") or line.value in ("disable", "allow", "prefer"),
        )
    elif line.value == "":
        draft.leave_out(line.at, "the value is empty", harmless=True)
    elif name == "ignore_startup_parameters" and "options" not in re.split(r"[,\s]+", line.value):
        why = "`options` is added, because Outlast's clients send that parameter"
        draft.take(line.at, ("pgbouncer", name), f"{line.value},options", why=why, harmless=True)
    else:
        draft.take(line.at, ("pgbouncer", name), line.value)
