"""Imports the PostgreSQL parameters and pg_hba lines that work in a lab, and explains why others are omitted."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.formats.templates import ANY_PLACEHOLDER
from outlast._internal.base.config.importers.base import Action, At, ImportNote, is_secret, shown
from outlast._internal.base.secrets.suspects import may_hold_secret
from outlast._internal.deployment.formats.conf_units import as_boolean, as_number
from outlast._internal.deployment.formats.hba import PASSWORD_METHODS, parse_rule
from outlast._internal.deployment.formats.values import words_of
from outlast._internal.postgres.builds.install import NEWEST_MAJOR, OLDEST_MAJOR
from outlast._internal.postgres.servers.access import REPLICATOR, SUPERUSER
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Fact, Precedence
from outlast._internal.translate.harmless import (
    PARAMETERS,
    SECRET_LEFT_OUT,
    is_volatile,
)

BUFFERS_MAX_MB: Final = 512
"""The largest ``shared_buffers`` that an import keeps, because all of a lab's servers share one machine."""

UNFILLED_VERSION: Final = "the version is an unrendered template"
ONLY_PGPOOL: Final = "only pgpool.conf can promote a standby"
"""The entry in ``Draft.supplied`` for a cluster with no other manager, and no other source of that command."""
TLS_ON: Final = "ssl is on"
"""The entry in ``Draft.supplied`` that tells other importers that the user's servers accept TLS."""
_OURS: Final = "Outlast manages the servers' listen addresses and file locations"
_MANAGED: Final = "the cluster manager sets this parameter"
_TLS: Final = "your certificates are not imported; set tls=on to generate test certificates"
_LEFT: Final[Mapping[str, str]] = {
    **dict.fromkeys(("include", "include_dir", "include_if_exists"), "the included settings were not read"),
    **dict.fromkeys(
        (
            *("data_directory", "hba_file", "ident_file", "config_file"),
            *(
                "unix_socket_directories",
                "unix_socket_directory",
                "unix_socket_group",
                "unix_socket_permissions",
            ),
            *("external_pid_file", "stats_temp_directory", "dynamic_library_path"),
            *("bonjour", "krb_server_keyfile"),
        ),
        _OURS,
    ),
    **dict.fromkeys(
        (
            *("cluster_name", "primary_conninfo", "primary_slot_name", "synchronous_standby_names"),
            *("standby_mode", "trigger_file", "promote_trigger_file", "recovery_target_timeline"),
        ),
        _MANAGED,
    ),
    "listen_addresses": "the lab's servers accept connections from all nodes and clients, whatever this says",
    "port": "the lab uses port 5432 everywhere, even if the files disagree",
    **dict.fromkeys(
        ("restore_command", "archive_cleanup_command", "recovery_end_command"),
        "this command is not available in the lab; set backup=on to add a WAL archive",
    ),
}
_TRIVIAL_COMMAND: Final = re.compile(r"\s*(cd \.|:|true|/bin/true|/usr/bin/true|exit 0)\s*")
_UNFILLED: Final = "the value is a template that only Ansible can render"
_FOR_THE_MACHINE: Final = re.compile(
    r"\w+_(buffers|mem|cost|workers\w*|director(y|ies))|effective_\w+|max_worker_processes|log_\w+"
)
"""Matches typical parameters that configure a server's resources, paths and logging."""
_BLOCKS_PER_MB: Final = 128


def take_parameters(
    draft: Draft,
    parameters: Mapping[str, JsonValue],
    at_of: Callable[[str], At],
    *,
    precedence: int = Precedence.FILE,
) -> None:
    """Import postgresql.conf parameters into ``draft``, which collects the settings of the cluster being imported.

    ``at_of`` returns the file and line of a parameter, given its name.
    """
    archives = as_boolean(parameters.get("archive_mode")) or parameters.get("archive_mode") == "always"
    command = str(parameters.get("archive_command") or "")
    archives_nowhere = bool(archives) and _TRIVIAL_COMMAND.fullmatch(command) is not None
    if as_boolean(parameters.get("ssl")):
        draft.supply(TLS_ON)
    for name, value in parameters.items():
        at = at_of(name)
        name = name.lower()
        if isinstance(value, list):
            value = ",".join(map(str, value))
        if value is None or isinstance(value, dict):
            draft.leave_out(at, "the value is empty", harmless=True)
        elif reason := _why_not(name, value, archives_nowhere):
            draft.leave_out(at, reason, harmless=_is_harmless(draft, name, value))
            if reason == _UNFILLED:
                draft.warn(
                    at,
                    f"{name} is an unrendered template, so the lab may differ from your cluster; import the "
                    "rendered file",
                    about_sync="sync" in name,
                )
        elif name == "fsync":
            draft.take(at, ("fsync",), as_boolean(value) is not False, precedence=precedence)
        else:
            own, why = _fitting(name, value)
            to = "wal_keep_size" if name == "wal_keep_segments" else name
            draft.take(
                at, ("postgresql", "parameters", to), own, why=why, precedence=precedence, harmless=True
            )


def _is_harmless(draft: Draft, name: str, value: JsonValue) -> bool:
    """Return whether omitting this parameter from the lab has no effect on a failover."""
    if "." in name and may_hold_secret(name, value):  # credentials of an application or an extension
        return True
    if name == "listen_addresses":  # Patroni overrides both this and the port
        return draft.system == "patroni" or bool({"*", "0.0.0.0"} & set(words_of(value)))
    if name == "port":
        return draft.system == "patroni" or all(
            str(port) == str(value) for node in draft.nodes for port in node.ports
        )
    if name == "data_directory":
        return not is_volatile(value)
    if name == "hba_file":  # with hba_file set, Patroni ignores its own pg_hba setting
        return draft.system != "patroni"
    if name.startswith("ssl_"):
        # The lack of TLS in the lab is already reported once, for the parameter ``ssl``.
        return True
    if name in ("primary_conninfo", "primary_slot_name", "standby_mode"):
        # These managers set the parameters themselves.
        return draft.system in ("patroni", "repmgr", "pg_auto_failover")
    return (
        bool(PARAMETERS.fullmatch(name))
        or value == ""
        or (name, value) == ("recovery_target_timeline", "latest")
    )


def warn_of_one_server(draft: Draft, at: At) -> None:
    """Record that the cluster has one server. The import warns of that, unless another file adds servers."""
    draft.server_list = at


def _why_not(name: str, value: JsonValue, archives_nowhere: bool) -> str:
    """Return why a parameter cannot be used in a lab, or "" if it can."""
    if name in _LEFT:
        return _LEFT[name]
    if name.startswith("recovery_"):
        return _MANAGED
    if name.startswith(("ssl", "krb_", "gss_")):
        return "" if name == "ssl" and as_boolean(value) is False else _TLS
    if name in ("archive_mode", "archive_command", "archive_library") and not archives_nowhere:
        if name == "archive_mode" and as_boolean(value) is False:
            return ""
        return "your WAL archive is not available in the lab; set backup=on to add one"
    if "." in name and may_hold_secret(name, value):
        return SECRET_LEFT_OUT
    if "." not in name and is_secret(name) and name != "password_encryption":
        return "passwords are not imported; the lab generates its own"
    if "{{" in str(value):
        return (
            "Ansible computes this value for each machine" if _FOR_THE_MACHINE.fullmatch(name) else _UNFILLED
        )
    if name == "log_directory" and str(value).startswith("/"):
        return "the lab's servers cannot write to an absolute path"
    if name == "log_destination" and str(value) != "stderr":
        return "the lab reads the log from stderr"
    if name.startswith("lc_"):
        return "the lab's databases use the C locale"
    return ""


def _fitting(name: str, value: str | int | float | bool) -> tuple[JsonValue, str]:
    """Return the value that a lab's server gets, and the reason if it differs from the user's value (or else "")."""
    if name == "wal_keep_segments" and str(value).isdecimal():
        return (
            f"{int(value) * 16}MB",
            f"converted from wal_keep_segments {value} (16 MB per segment), which PostgreSQL 13 removed",
        )
    if name == "huge_pages" and as_boolean(value) is True:
        return "try", "the server would not start on a machine without huge pages"
    if name == "shared_buffers" and (as_number(value, "8kB") or 0) > BUFFERS_MAX_MB * _BLOCKS_PER_MB:
        return f"{BUFFERS_MAX_MB}MB", f"reduced from {shown(value)}, because all nodes share this machine"
    return value, ""


def take_hba(draft: Draft, lines: Iterable[tuple[At, str]], replicator: str = REPLICATOR) -> None:
    """Import the pg_hba lines that can work in a lab, and record why the others are left out.

    ``replicator`` is the name of the replication role in the user's files.
    """
    kept: list[JsonValue] = []
    before, first = draft.settings.get(("postgresql", "pg_hba"), ([], None))
    known = before if isinstance(before, list) else []
    for at, line in lines:
        text = " ".join(line.split("#", 1)[0].split())
        if not text or text in kept:
            continue
        if text in known:
            draft.accept(at, "this rule was already imported")
            kept.append(text)
            continue
        fields = text.split(" ")
        if reason := _why_no_hba(draft, at, text):
            draft.leave_out(at, reason)
            continue
        if replicator not in (REPLICATOR, SUPERUSER) and fields[2:3] == [replicator]:
            fields[2] = REPLICATOR
            text = " ".join(fields)
            note = ImportNote(
                at, Action.CHANGED, f"{text}; the lab's replication role is {REPLICATOR}", harmless=True
            )
        else:
            note = ImportNote(
                at, Action.TAKEN, f"postgresql.pg_hba: {shown(text)}", key=("postgresql", "pg_hba")
            )
        draft.notes.append(replace(note, item=text))
        kept.append(text)
    if kept and first is None:
        draft.settings["postgresql", "pg_hba"] = (kept, at)
    elif more := [line for line in kept if line not in known]:
        draft.settings["postgresql", "pg_hba"] = ([*known, *more], first or at)


def _why_no_hba(draft: Draft, at: At, line: str) -> str:
    """Return why a pg_hba line cannot be used in a lab, or "" if it can. Warn if the line is invalid."""
    if "{{" in line:
        draft.unrendered.add(at)
        return "the rule is a template that only Ansible can render"
    try:
        rule = parse_rule(line)
    except ValueError as error:
        reason = f"PostgreSQL cannot load the rule {shown(line.partition('=')[0])}: {error}"
        draft.warn(at, f"{reason}; the rule is skipped")
        return reason
    if rule is None or rule.name_files:
        return "the rule refers to another file"
    if rule.kind in ("hostssl", "hostgssenc"):
        return "the rule applies only to encrypted connections; set tls=on to enable TLS with the lab's own rules"
    if rule.method not in PASSWORD_METHODS:
        return f"the lab omits rules with the method {rule.method}, because its roles use passwords"
    return ""


def why_no_user(draft: Draft, name: str) -> str:
    """Return why ``name`` cannot be the application's role in the lab, or "" if it can."""
    if not re.fullmatch(r"[A-Za-z0-9](?:[A-Za-z0-9_-]{0,61}[A-Za-z0-9])?", name):
        return "role names in a lab may contain only letters, digits, - and _"
    if name in (SUPERUSER, REPLICATOR, "public", "none") or name.startswith("pg_"):
        return "this role name is reserved"
    if ("user",) in draft.settings and draft.settings["user",][0] != name:
        return f"a lab has only one application role, {draft.settings['user',][0]}"
    return ""


def nearest_major(draft: Draft, major: int) -> int:
    """Return ``major``, unless it is too old for a lab.

    In that case, return the oldest supported version that is installed, or else ``OLDEST_MAJOR``.
    """
    if major >= OLDEST_MAJOR:
        return major
    return next(filter(draft.machine.major, range(OLDEST_MAJOR, NEWEST_MAJOR + 1)), OLDEST_MAJOR)


def note_unfilled_version(draft: Draft, text: str, at: At) -> None:
    """Record the PostgreSQL version as unknown if ``text``, which should contain it, is an unrendered template.

    The import then warns the user, unless it learns the version elsewhere.
    """
    if ANY_PLACEHOLDER.search(text):
        draft.unknown(Fact.VERSION, UNFILLED_VERSION, at)


def take_version(draft: Draft, number: int | str | None, at: At) -> None:
    """Import a version such as 17 or "17.4", even if it is not installed. ``number`` is None if the file names none."""
    if number is None:
        draft.leave_out(
            at,
            "the value contains no version, so the lab runs the newest installed PostgreSQL",
            harmless=True,
        )
        return
    exact, major = str(number), int(str(number).partition(".")[0])
    known = draft.settings.get(("production_version",))
    if known is None or known[0] == str(major):  # prefer a precise version such as 17.4 to 17
        draft.settings["production_version",] = (exact, at)
    if major < OLDEST_MAJOR:
        why = (
            f"labs require PostgreSQL {OLDEST_MAJOR} or newer; results will include a warning that {exact} was not "
            "tested"
        )
        draft.take(
            at, ("version",), nearest_major(draft, major), why=why, precedence=Precedence.WEAK, harmless=True
        )
    elif draft.machine.major(major) is None:
        fetch = f"not installed yet, so run `outlast install postgresql {major}`"
        draft.take(at, ("version",), major, f"version: {major}; {fetch}")
    else:
        draft.take(at, ("version",), major)
