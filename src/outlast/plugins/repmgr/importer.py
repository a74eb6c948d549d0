"""repmgr.conf: one node, its priority and location, and the settings of its repmgrd.

Source: repmgr documentation, "repmgr configuration" and "repmgrd setup and configuration".
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from pydantic import JsonValue

from outlast.config.importers.assignments import Assignment
from outlast.config.importers.base import At, Source, shown
from outlast.plugins.postgres.importers.conf_file import connection_options, read_conf, version_in
from outlast.plugins.postgres.importers.draft import Draft, DraftNode
from outlast.plugins.postgres.importers.evidence import Fact, Precedence
from outlast.plugins.postgres.importers.postgres import take_version
from outlast.plugins.postgres.importers.postgresql_conf import IN_POSTGRESQL_CONF
from outlast.plugins.repmgr import settings

_OF_NODE: Final = ("node_id", "node_name", "conninfo", "priority", "location", "failover")
_TIMING: Final = ("monitor_interval_secs", "reconnect_attempts", "reconnect_interval")
_HOOKS: Final = (
    "failover_validation_command",
    "child_nodes_disconnect_command",
    "event_notification_command",
)
_USUAL_COMMANDS: Final = {"promote_command": "standby promote", "follow_command": "standby follow"}
_DELAYS: Final = ("promote_delay", "failover_delay", "recovery_min_apply_delay")
_SWITCHES: Final = {
    **dict.fromkeys(("on", "true", "yes", "1"), True),
    **dict.fromkeys(("off", "false", "no", "0"), False),
}
_DEFAULT: Final = "repmgr's default"
_FAILOVER: Final = ("repmgr", "failover")


class RepmgrImporter:
    """Reads one node's repmgr.conf."""

    name = "repmgr"
    rank = 45

    def fits(self, source: Source) -> bool:
        """It has a connection string, and a node's number or name."""
        names = set(re.findall(r"^[ \t]*(\w+)[ \t]*=", source.text, re.MULTILINE))
        return "conninfo" in names and bool(names & {"node_id", "node_name"})

    def read(self, source: Source, draft: Draft) -> None:
        """Take the node, or the witness, and its settings."""
        take_repmgr_conf(draft, source, None)


def take_repmgr_conf(draft: Draft, source: Source, node: DraftNode | None) -> None:
    """Take a repmgr.conf. ``node`` is the node that it belongs to, or None to go by the file."""
    lines = read_conf(source, draft)
    named = lines.get("node_name") or lines.get("conninfo")
    if named is None and node is None:
        raise At(source.file, None, "").error(
            "does not define a node", hint="set node_name and conninfo, as repmgr requires"
        )
    at = named.at if named else At(source.file, None, "")
    draft.claim("repmgr", 8, at)
    draft.unknown(Fact.SYNC, IN_POSTGRESQL_CONF)
    name = lines["node_name"].value if "node_name" in lines else ""
    options = connection_options(lines["conninfo"].value) if "conninfo" in lines else {}
    host, port = options.get("host") or options.get("hostaddr", ""), options.get("port", "5432")
    if node is None and "witness" in f"{name} {host}".lower():
        draft.service("witness", name or "witness", at)
        draft.warn(
            at,
            f"{shown(name)} is assumed to be the witness because of its name; repmgr.conf does not specify a role",
        )
        for line in lines.values():
            draft.leave_out(
                line.at,
                "in the lab, the witness uses the same settings as the nodes and is in the primary's location",
            )
        return
    node = node or draft.node(name, host, int(port) if re.fullmatch("[0-9]{1,5}", port) else None, at)
    _take_node(draft, node, lines)
    _take_failover(draft, node, lines.get("failover"), at)
    _take_connection(draft, options, lines["conninfo"].at if "conninfo" in lines else at)
    _default_timing(draft, lines, at)
    for line in lines.values():
        if line.name not in _OF_NODE:
            _take_setting(draft, line)


def _number(line: Assignment, least: int) -> int:
    if not re.fullmatch(r"-?[0-9]{1,9}", line.value) or int(line.value) < least:
        raise line.at.error(f"must be an integer of at least {least}, got {shown(line.value)}")
    return int(line.value)


def _take_node(draft: Draft, node: DraftNode, lines: Mapping[str, Assignment]) -> None:
    for name in ("node_id", "node_name", "conninfo"):
        if name in lines:
            draft.accept(lines[name].at, f"the node {node.name}")
    if line := lines.get("priority"):
        node.priority = _number(line, 0)
        draft.accept(line.at, f"used as the priority of {node.name}")
    elif node.priority is None:
        node.priority = 100
    if line := lines.get("location"):
        node.tags["location"] = line.value
        draft.accept(line.at, f"used as the location of {node.name}")


def _take_failover(draft: Draft, node: DraftNode, line: Assignment | None, at: At) -> None:
    """Take the failover mode. A lab has one for all nodes, so a manual node among automatic ones gets priority 0."""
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
                one for one in draft.warnings if not one.text.startswith("failover is manual")
            ]
        draft.take(at, _FAILOVER, mode, precedence=Precedence.FILE + 1)
    elif before == "automatic":
        never = [node]
    else:
        if line:
            draft.take(at, _FAILOVER, mode)
        draft.default(_FAILOVER, mode, _DEFAULT)
        if before is None:
            draft.warn(
                at,
                f"failover is manual{'' if line else f' ({_DEFAULT})'}, so no standby is promoted automatically",
            )
    for other in never:
        other.priority = 0
        draft.warn(
            other.at,
            f"{other.name} has failover=manual but other nodes do not, so the lab sets its priority to 0",
        )


def _take_connection(draft: Draft, options: Mapping[str, str], at: At) -> None:
    kept = " ".join(f"{name}={options[name]}" for name in settings.CONNECTION_MAXIMA if name in options)
    if kept:
        draft.take(at, ("repmgr", "conninfo"), kept)
    draft.default(("repmgr", "conninfo"), f"connect_timeout={settings.CONNECT_TIMEOUT_S}", _DEFAULT)


def _default_timing(draft: Draft, lines: Mapping[str, Assignment], at: At) -> None:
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


def _take_setting(draft: Draft, line: Assignment) -> None:
    name, at = line.name, line.at
    if name in _HOOKS or name in _USUAL_COMMANDS:
        if name in _USUAL_COMMANDS and _USUAL_COMMANDS[name] in line.value:
            draft.accept(at, f"the lab also uses repmgr {_USUAL_COMMANDS[name]}")
            return
        draft.leave_out(at, "this program is not available in the lab")
        if line.value:
            draft.warn(
                at,
                f"the lab does not run your {name}, so any fencing or rerouting that it performs is not tested",
            )
    elif name in ("pg_bindir", "data_directory") and (version := version_in(line.value)):
        take_version(draft, version, at)
    elif name == "use_replication_slots":
        note = draft.accept if _SWITCHES.get(line.value.lower()) else draft.change
        note(at, "the lab's standbys use replication slots")
    elif name in settings.DEFAULTS and name != "rejoin_delay" and name != "log_level":
        draft.take(at, ("repmgr", name), _value(line))
    else:
        draft.leave_out(at, "this repmgr setting is not used in the lab")
        if name in _DELAYS and re.match(r"0*[1-9]", line.value):
            draft.warn(at, f"the lab does not support {name}")


def _value(line: Assignment) -> JsonValue:
    default, text = settings.DEFAULTS[line.name], line.value.lower()
    if isinstance(default, bool):
        if text not in _SWITCHES:
            raise line.at.error(f"must be true or false, got {shown(line.value)}")
        return _SWITCHES[text]
    return _number(line, min(default, 1)) if isinstance(default, int) else text
