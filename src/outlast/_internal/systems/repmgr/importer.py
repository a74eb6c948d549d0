"""Imports a repmgr.conf file, which defines one node, its priority and location, and its repmgrd settings.

Source: repmgr documentation, "repmgr configuration" and "repmgrd setup and configuration".
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

from pydantic import JsonValue

from outlast._internal.deployment.model.conf_files import settings_from
from outlast._internal.deployment.model.repmgr import RepmgrNode
from outlast._internal.deployment.model.repmgr_values import objection
from outlast._internal.systems.repmgr import settings
from outlast.plugins.postgres import sdk as pg
from outlast.sdk import Assignment, At, Source, shown

_OF_NODE: Final = ("node_id", "node_name", "conninfo", "priority", "location", "failover")
_TIMING: Final = ("monitor_interval_secs", "reconnect_attempts", "reconnect_interval")
_HOOKS: Final = (
    "failover_validation_command",
    "child_nodes_disconnect_command",
    "event_notification_command",
)
_USUAL_COMMANDS: Final = {"promote_command": "standby promote", "follow_command": "standby follow"}
_PLAIN_COMMAND: Final = (r"([\w./-]*/)?repmgr(OPTION)* {}(OPTION)*").replace(
    "OPTION",
    r""" ((-f ?|--config-file[= ])["']?[\w./-]+["']?|--log-to-file|-v|--verbose|(-L|--log-level)[= ]\w+"""
    r"|--upstream-node-id[= ]%n)",
)
"""Matches a promote or follow command that is equivalent to the lab's command. ``{}`` stands for the action.

Such a command is a single call of repmgr. It may have options for the configuration file, logging and the upstream
node id, but no others.
"""
_ADDRESSING: Final = (
    "host",
    "hostaddr",
    "port",
    "user",
    "dbname",
    "password",
    "passfile",
    "application_name",
)
_HARMLESS: Final = (
    *("data_directory", "config_directory", "pg_bindir", "repmgr_bindir", "passfile", "repmgrd_pid_file"),
    *("replication_user", "replication_type", "event_notifications"),
)
_SLOTS: Final = "the lab's standbys use replication slots"
_DELAYS: Final = ("promote_delay", "failover_delay", "recovery_min_apply_delay")
_DEFAULT: Final = "repmgr's default"
_MANUAL: Final = "failover is manual, so no standby is promoted automatically"
_MANUAL_BY_DEFAULT: Final = f"failover is manual ({_DEFAULT}), so no standby is promoted automatically"
_FAILOVER: Final = ("repmgr", "failover")
_UNFILLED_NAME: Final = re.compile(r"^[ \t]*node_name[ \t]*=[ \t']*[\w-]*(\[.+\]|<[^%].*>)", re.MULTILINE)


class RepmgrImporter:
    """Reads one node's repmgr.conf."""

    name = "repmgr"
    rank = 45

    def fits(self, source: Source) -> bool:
        """Return whether the file looks like a repmgr.conf: it sets ``conninfo``, and ``node_id`` or ``node_name``."""
        names = set(re.findall(r"^[ \t]*(\w+)[ \t]*=", source.text, re.MULTILINE))
        return "conninfo" in names and bool(names & {"node_id", "node_name"})

    def read(self, source: Source, draft: pg.Draft) -> None:
        """Add the file's node (or repmgr witness server) and its settings to ``draft``, the cluster being imported."""
        take_repmgr_conf(draft, source, None)

    def read_together(self, sources: Sequence[Source], draft: pg.Draft) -> None:
        """Read each node's file. A template whose ``node_name`` is yet to be filled in is read only if all are such."""
        filled = [source for source in sources if not _UNFILLED_NAME.search(source.text)]
        for source in sources:
            if source in filled or not filled:
                self.read(source, draft)
            else:
                draft.leave_out(At(source.file, None, ""), "this file is a template, so it is not a node")


def take_repmgr_conf(draft: pg.Draft, source: Source, node: pg.DraftNode | None) -> None:
    """Import a repmgr.conf into ``draft``, the cluster description that is being built from the user's files.

    Args:
        node: The node that the file belongs to. If it is None, the file's ``node_name`` and ``conninfo``
            identify the node.
    """
    lines = pg.read_conf(source, draft, "repmgr")
    config = RepmgrNode(
        settings_from({name: line.value for name, line in lines.items()}, "repmgr", source.file)
    )
    named = lines.get("node_name") or lines.get("conninfo")
    if named is None and node is None:
        raise At(source.file, None, "").error(
            "does not define a node", hint="set node_name and conninfo, as repmgr requires"
        )
    at = named.at if named else At(source.file, None, "")
    draft.claim("repmgr", 8, at)
    draft.unknown(pg.Fact.SYNC, pg.IN_POSTGRESQL_CONF)
    name, host = config.value("node_name"), config.login["host"]
    if node is None and (config.is_witness or "witness" in host.lower()):
        draft.service("witness", name or "witness", at)
        draft.differ(at, "the witness", "the lab runs it on its own host, in the primary's location")
        draft.warn(
            at,
            f"{shown(name)} is assumed to be the witness because of its name; repmgr.conf does not specify a role",
            harmless=True,
        )
        for line in lines.values():
            draft.leave_out(
                line.at,
                "in the lab, the witness uses the same settings as the nodes and is in the primary's location",
                harmless=True,
            )
        return
    is_own_file = node is None
    node = node or draft.own_node(name, host, config.port, at)
    _take_node(draft, node, lines, config)
    _take_failover(draft, node, lines.get("failover"), at)
    with draft.copy_of("repmgr.conf", At(source.file, None, "")):
        connection = lines["conninfo"].at if "conninfo" in lines else at
        _take_connection(draft, config.connection, connection)
        _default_timing(draft, lines, at)
        for line in lines.values():
            if line.name not in _OF_NODE:
                _take_setting(draft, line, config)
    _note_missing(draft, lines, At(source.file, None, ""))
    if is_own_file:
        _check_identity(draft, lines, config, connection)


def _note_missing(draft: pg.Draft, lines: Mapping[str, Assignment], at: At) -> None:
    """Record the main settings that the file omits and the lab supplies."""
    for name, command in _USUAL_COMMANDS.items():
        if name not in lines:
            draft.differ(at, f"{name} is not set", f"the lab uses repmgr {command}")
    if "use_replication_slots" not in lines:
        draft.differ(at, "use_replication_slots is not set, so it is off", _SLOTS)
    for name in ("node_id", "node_name", "data_directory"):
        if name not in lines:
            draft.differ(at, f"{name} is not set", "the lab supplies it", harmless=True)


def _check_identity(draft: pg.Draft, lines: Mapping[str, Assignment], config: RepmgrNode, at: At) -> None:
    """Record the settings that could prevent this node from registering, or other nodes from reaching it."""
    host, user, database = config.login["host"], config.connection.get("user"), config.login["dbname"]
    if host.startswith("/") or pg.machine_of(host) == "localhost":
        draft.differ(
            at,
            "conninfo has no address that other hosts can reach",
            "all of the lab's nodes reach each other",
        )
    if line := lines.get("node_id"):
        draft.expect_unique(line.at, f"the node_id {shown(line.value)}")
    if line := lines.get("data_directory"):
        draft.expect_data_in(line.at, line.value)
    draft.expect_login("replication", "replication", config.value("replication_user") or user)
    draft.expect_login("repmgr", database, user)
    draft.expect_login("repmgr", database, user, "own address")


def _check_value(line: Assignment) -> None:
    if expected := objection(line.name, line.value):
        raise line.at.error(f"must be {expected}, got {shown(line.value)}")


def _take_node(
    draft: pg.Draft, node: pg.DraftNode, lines: Mapping[str, Assignment], config: RepmgrNode
) -> None:
    for name in ("node_id", "node_name", "conninfo"):
        if name in lines:
            draft.accept(lines[name].at, f"the node {node.name}", key=("nodes", node.name))
    if line := lines.get("priority"):
        _check_value(line)
        node.priority = config.number("priority")
        draft.accept(line.at, f"used as the priority of {node.name}")
    elif node.priority is None:
        node.priority = config.number("priority")
    if line := lines.get("location"):
        node.tags["location"] = line.value
        draft.accept(line.at, f"used as the location of {node.name}")


def _take_failover(draft: pg.Draft, node: pg.DraftNode, line: Assignment | None, at: At) -> None:
    """Import the node's ``failover`` mode.

    A lab uses the same mode on all nodes. If the files mix both modes, the lab uses automatic failover and
    gives the manual nodes priority 0.
    """
    mode = line.value.lower() if line else "manual"
    at = line.at if line else at
    if mode not in ("automatic", "manual"):
        raise at.error(f"must be automatic or manual, got {shown(mode)}")
    before = draft.settings.get(_FAILOVER, draft.defaults.get(_FAILOVER, (None,)))[0]
    never = []
    if mode == "automatic":
        if before == "manual":
            never = [other for other in draft.nodes if other is not node and other.priority is not None]
            draft.warnings[:] = [
                warning for warning in draft.warnings if warning.text not in (_MANUAL, _MANUAL_BY_DEFAULT)
            ]
        draft.take(at, _FAILOVER, mode, precedence=pg.Precedence.FILE + 1)
    elif before == "automatic":
        never = [node]
    else:
        if line:
            draft.take(at, _FAILOVER, mode)
        draft.default(_FAILOVER, mode, _DEFAULT)
        if before is None:
            draft.warn(at, _MANUAL if line else _MANUAL_BY_DEFAULT, harmless=True)
    for other in never:
        other.priority = 0
        draft.warn(
            other.at,
            f"{other.name} has failover=manual but other nodes do not, so the lab sets its priority to 0",
        )


def _take_connection(draft: pg.Draft, options: Mapping[str, str], at: At) -> None:
    kept = " ".join(f"{name}={options[name]}" for name in settings.CONNECTION_MAXIMA if name in options)
    if kept:
        draft.take(at, ("repmgr", "conninfo"), kept)
    # The lab must not add connection timeouts that the user's file lacks, but it adds them if ``conninfo`` is unset.
    # Setting ``conninfo`` to keepalives=1 prevents that. The value is libpq's default, so it has no other effect.
    draft.default(("repmgr", "conninfo"), "keepalives=1", "libpq's default")
    draft.expect_same(at, ("repmgr", "login"), [options.get(name) for name in ("user", "dbname", "password")])
    for name in sorted(options.keys() - {*settings.CONNECTION_MAXIMA, *_ADDRESSING}):
        draft.differ(at, f"conninfo has the option {shown(name)}", "the lab omits it")


def _default_timing(draft: pg.Draft, lines: Mapping[str, Assignment], at: At) -> None:
    for name in _TIMING:
        key, default = ("repmgr", name), settings.DEFAULTS[name]
        if name in lines:
            stated = lines[name].value if key in draft.defaults else default
        else:
            stated = str(draft.settings.get(key, (default,))[0])
            draft.default(key, default, _DEFAULT)
        if str(stated) != str(default):
            draft.warn(
                at,
                f"the lab sets {name} to {shown(stated)} on all nodes, although one node uses {_DEFAULT} of {default}",
            )


def _take_setting(draft: pg.Draft, line: Assignment, config: RepmgrNode) -> None:
    name, at = line.name, line.at
    if name in _HOOKS or name in _USUAL_COMMANDS:
        if name in _USUAL_COMMANDS and re.fullmatch(
            _PLAIN_COMMAND.format(_USUAL_COMMANDS[name]), " ".join(line.value.split())
        ):
            draft.accept(at, f"the lab also uses repmgr {_USUAL_COMMANDS[name]}")
            if name == "follow_command" and "%n" not in line.value:
                draft.differ(at, "follow_command lacks --upstream-node-id=%n", "the lab adds it")
            return
        draft.leave_out(
            at, "this program is not available in the lab", harmless=not line.value and name in _HOOKS
        )
        if line.value:
            draft.warn(
                at,
                f"the lab does not run your {name}, so any fencing or rerouting that it performs is not tested",
                replaces="failover",
            )
    elif name in ("pg_bindir", "data_directory") and (version := pg.version_in(line.value)):
        pg.take_version(draft, version, at)
    elif name == "use_replication_slots":
        note = draft.accept if config.is_on(name) else draft.change
        note(at, _SLOTS)
    elif name in settings.DEFAULTS and name != "rejoin_delay" and name != "log_level":
        draft.take(at, ("repmgr", name), _value(line, config))
    else:
        draft.leave_out(
            at,
            "this repmgr setting is not used in the lab",
            harmless=name in _HARMLESS or pg.is_harmless_key(("repmgr", name)) or not line.value,
        )
        if name in _DELAYS and re.match(r"0*[1-9]", line.value):
            draft.warn(at, f"the lab does not support {name}")


def _value(line: Assignment, config: RepmgrNode) -> JsonValue:
    _check_value(line)
    default = settings.DEFAULTS[line.name]
    if isinstance(default, bool):
        return config.is_on(line.name)
    return config.number(line.name) if isinstance(default, int) else line.value.lower()
