"""Checks the user's SQL files before a lab starts and loads them.

The check rejects statements that cannot be loaded, and finds the PostgreSQL extensions that the files create.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import lru_cache
from pathlib import Path
from typing import Final

from outlast._internal.base.config import ClusterSpec
from outlast._internal.lab.hosts.runtimes import NETNS
from outlast._internal.postgres.own_data.script import NAME, SqlScript, SqlStatement, unquoted
from outlast._internal.postgres.own_data.section import DATA, EXTENSION_NAME
from outlast._internal.postgres.own_data.source import DataFile, stamp

CONNECT: Final = r"\\c(?:onnect)?(?:\s+|$)(?:-reuse-previous=on\s+)?(.*?);?$"
ENCODING: Final = r"\\encoding\s+'?([\w-]+)'?$"
_DATABASE_ONLY: Final = re.compile(r""""dbname='((?:[^'\\]|\\.)*)'"|"([^"=:]+)"|'([^'=:]+)'|([^\s=:]*)""")
_DISPLAY_ONLY: Final = (
    r"\\(?:(?:un)?restrict|q?echo|warn|timing|pset|x|set\s+(?:ECHO|QUIET|VERBOSITY)"
    r"|set\s+ON_ERROR_STOP(?=\s+'?(?:on|1|true)\b|$))\b[^\\`]*$"
)
_IN_NO_DATABASE: Final = (
    r"\\|SET\b|SELECT pg_catalog\.set_config|GRANT\b|REVOKE\b"
    r"|(?:CREATE|ALTER|DROP|COMMENT\s+ON)\s+(?:DATABASE|ROLE|USER|TABLESPACE)\b"
)
_EXTENSION: Final = rf"CREATE\s+EXTENSION\s+(?:IF\s+NOT\s+EXISTS\s+)?({NAME})"
_CONNECTS_OUT: Final = (
    r"DO\b.*?CREATE\s+SUBSCRIPTION\b"
    r"|(?:DO\b.*?)?CREATE\s+(?:SERVER\b|EXTENSION\s+(?:IF\s+NOT\s+EXISTS\s+)?\"?"
    r"(?:dblink|http|pg_net|pg_cron|pglogical|plproxy|plsh|pl\w+u|\w+_fdw)\b)"
)
_INLINE_ROWS: Final = "put the rows into the file after COPY ... FROM stdin, as pg_dump does"


def check_data(spec: ClusterSpec) -> dict[str, str]:
    """Validate the SQL files that the cluster's ``data`` setting lists. Raises ConfigError.

    Return a mapping from each extension that they create to the file and line of its first CREATE EXTENSION.
    """
    places: dict[str, str] = {}
    for path in DATA.of(spec):
        for name, place in _checked(path, stamp(path), spec.runtime).items():
            places.setdefault(name, place)
    return places


@lru_cache(maxsize=256)
def _checked(path: str, _stamp: tuple[int, ...], runtime: str) -> Mapping[str, str]:
    file = DataFile.at(Path(path))
    extensions: dict[str, str] = {}
    databases: set[str] = set()
    current, is_empty = "", True
    with file.lines() as lines:
        for statement in SqlScript(file, lines):
            refuse_unsupported(file, statement, runtime)
            is_empty = is_empty and statement.text.startswith("\\")
            if created := statement.match(_EXTENSION):
                if not re.fullmatch(EXTENSION_NAME, name := unquoted(created[1])):
                    raise file.error(f"{name!r} is not the name of an extension", statement.line)
                extensions.setdefault(name, file.place(statement.line))
            if statement.match(CONNECT):
                current = _database(statement) or current
            elif current and not statement.match(_IN_NO_DATABASE):
                databases.add(current)
            if len(databases) > 1:
                raise file.error(
                    f"the file fills several databases ({', '.join(sorted(databases))}), but a lab loads one",
                    statement.line,
                    hint="dump the application's database with pg_dump",
                )
    if is_empty:
        raise file.error("the file contains no SQL statements", hint="check the command that wrote it")
    return extensions


def refuse_unsupported(file: DataFile, statement: SqlStatement, runtime: str) -> None:
    """Raise ConfigError for a statement that Outlast does not run."""
    if (
        refusal := _psql_refusal(statement)
        if statement.text.startswith("\\")
        else _sql_refusal(statement, runtime)
    ):
        raise file.error(refusal[0], statement.line, hint=refusal[1])


def _psql_refusal(statement: SqlStatement) -> tuple[str, str] | None:
    if statement.match(CONNECT):
        if _database(statement) is None:
            return (
                "\\connect may name only a database",
                "remove the user, host and port: data goes only into the lab",
            )
        return None
    if statement.match(_DISPLAY_ONLY) or statement.match(ENCODING):
        return None
    command = re.findall(r"\\(?:\w{1,20}|\S?)", statement.text)[0]
    hints = {
        "\\copy": _INLINE_ROWS,
        **dict.fromkeys(("\\i", "\\ir", "\\include"), "list each file, as in data=[schema.sql, rows.sql]"),
    }
    usual = "remove it, or run the script yourself and give Outlast a pg_dump of the result"
    return f"the psql command {command} is not supported in a data file", hints.get(command, usual)


def _sql_refusal(statement: SqlStatement, runtime: str) -> tuple[str, str] | None:
    if statement.rows is None and statement.match(r"COPY\b"):
        return "only COPY ... FROM stdin is supported in a data file", _INLINE_ROWS
    if statement.match(r"ALTER\s+SYSTEM\b"):
        return "ALTER SYSTEM would change only the primary", "move the setting to the cluster's configuration"
    if runtime != NETNS and statement.match(_CONNECTS_OUT):
        return (
            f"this statement lets the database connect to other servers, and a {runtime} lab can reach your network",
            f"remove it, or use --runtime {NETNS}, whose network is closed",
        )
    return None


def _database(connect: SqlStatement) -> str | None:
    """Return the database that a psql connect command names.

    The result is "" if the command has no arguments, and None if they are anything but a database name.
    """
    arguments = connect.match(CONNECT)
    named = arguments and _DATABASE_ONLY.fullmatch(arguments[1])
    return "".join(named.groups("")) if named else None
