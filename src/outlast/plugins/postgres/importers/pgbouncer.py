"""pgbouncer.ini: the pool before the servers. Source: PgBouncer's manual, "Configuration"."""

from __future__ import annotations

import re
from typing import Final

from outlast.config.importers.assignments import Assignment, assignments
from outlast.config.importers.base import At, Source, is_secret
from outlast.plugins.postgres.importers.draft import Draft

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
_DATABASE: Final = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9_-]{0,61}[A-Za-z0-9])?")


class PgbouncerImporter:
    """Reads a pgbouncer.ini."""

    name = "pgbouncer"
    rank = 70

    def fits(self, source: Source) -> bool:
        """It has PgBouncer's own section."""
        return re.search(r"^\s*\[pgbouncer\]", source.text, re.M) is not None

    def read(self, source: Source, draft: Draft) -> None:
        """Take the pool's settings, and the first database's name."""
        draft.service("pgbouncer", "pgbouncer", At(source.file, None, ""))
        for line in assignments(source):
            if line.section == "databases":
                _database(draft, line)
            elif line.section == "pgbouncer":
                _setting(draft, line)
            else:
                draft.leave_out(
                    line.at, f"[{line.section}] is for single users and peers; a lab has one user"
                )


def _database(draft: Draft, line: Assignment) -> None:
    wanted = re.search(r"\bdbname\s*=\s*'?([^'\s]+)", line.value)
    name = wanted[1] if wanted else line.name
    if line.name == "*":
        draft.accept(line.at, "every database, on the primary")
    elif (
        ("database",) in draft.settings
        or not _DATABASE.fullmatch(name)
        or name in ("postgres", "template1", "template0")
    ):
        draft.leave_out(line.at, "a lab has one database for the application, and every lab has postgres")
    else:
        draft.take(line.at, ("database",), name, why="it leads to the lab's HAProxy")


def _setting(draft: Draft, line: Assignment) -> None:
    name = line.name.lower()
    if name in _OURS or name in _FILES:
        draft.leave_out(line.at, "the lab decides where its PgBouncer listens and writes")
    elif name in _AUTH or name in _USERS or is_secret(name):
        draft.leave_out(line.at, "the lab has its own roles and passwords")
    elif "_tls_" in name:
        draft.leave_out(line.at, "the lab does not have your certificates; tls=on generates some")
    elif name == "include":
        draft.leave_out(line.at, "import that file too")
    elif line.value == "":
        draft.leave_out(line.at, "it is empty")
    elif name == "ignore_startup_parameters" and "options" not in line.value.split(","):
        why = "with options added, which Outlast's clients send"
        draft.take(line.at, ("pgbouncer", name), f"{line.value},options", why=why)
    else:
        draft.take(line.at, ("pgbouncer", name), line.value)
