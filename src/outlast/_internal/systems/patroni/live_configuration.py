"""Reads a cluster's configuration from Patroni's REST API, omitting addresses, commands and secrets."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final

from patroni.utils import parse_int

from outlast._internal.base.config.formats.base import Path
from outlast._internal.places.attached.live_configuration import LiveConfiguration, LiveNode
from outlast._internal.places.attached.spec import as_name
from outlast._internal.systems.patroni.importers.dynamic import KEYS
from outlast._internal.systems.patroni.settings import PRIORITY_TAGS, SWITCH_TAGS

_POSTGRESQL: Final = (
    *("use_pg_rewind", "use_slots", "pg_ctl_timeout"),
    *("remove_data_directory_on_rewind_failure", "remove_data_directory_on_diverged_timelines"),
)
_SCRIPTS: Final = ("pre_promote", "before_stop")
_LEFT_OUT: Final = "left out"
"""A placeholder for a redacted value. The importer only needs to know that the key is set."""
_UNSEEN: Final[Mapping[Path, str]] = {
    (
        "watchdog",
    ): "the watchdog is configured in each node's patroni.yml, so the lab runs without one; if your nodes use a "
    "watchdog, add a patroni.yml or --set watchdog=on",
    (
        "dcs",
    ): "Patroni's REST API does not report the DCS members, so the lab has one etcd member; add a patroni.yml or "
    "--set dcs=3",
    (
        "patroni",
        "postgresql",
        "use_pg_rewind",
    ): "use_pg_rewind is not in the dynamic configuration, so it is disabled in the lab; if your nodes set it "
    "locally, add a patroni.yml or --set patroni.postgresql.use_pg_rewind=true",
}


def take_answers(
    config: Mapping[str, object], members: Mapping[str, Mapping[str, object]], live: LiveConfiguration
) -> None:
    """Fill ``live`` from the GET /config response and the members of the GET /cluster response."""
    kept = {key: value for key, value in config.items() if key in (*KEYS, "pause") and _is_scalar(value)}
    section, upstream = _mapping(config.get("postgresql")), _mapping(config.get("standby_cluster"))
    kept["postgresql"] = {key: section[key] for key in _POSTGRESQL if _is_scalar(section.get(key))} | {
        key: _LEFT_OUT for key in _SCRIPTS if section.get(key)
    }
    if any(upstream.get(key) for key in ("host", "port", "restore_command")):
        kept["standby_cluster"] = {"host": _LEFT_OUT}
    kept["slots"] = {
        name: {"type": "physical"}
        for name, slot in _mapping(config.get("slots")).items()
        if not _mapping(slot).get("plugin")
    }
    live.documents["patronictl"] = json.dumps(kept)
    live.unseen |= _UNSEEN
    for name, member in members.items():
        live.nodes[as_name(name)] = _node(name, _mapping(member.get("tags")), members, live)


def _node(
    name: str, tags: Mapping[str, object], members: Mapping[str, object], live: LiveConfiguration
) -> LiveNode:
    node = LiveNode(tags={tag: True for tag in SWITCH_TAGS if tags.get(tag) and tag != "nostream"})
    for tag in PRIORITY_TAGS:
        if (priority := parse_int(tags.get(tag))) is not None:
            node.tags[tag] = max(priority, 0)
    if (upstream := str(tags.get("replicatefrom"))) in members and upstream != name:
        node.tags["replicatefrom"] = as_name(upstream)
    if tags.get("nostream"):
        live.warnings.append(
            f"{as_name(name)} uses streaming replication in the lab, although it is tagged nostream"
        )
    return node


def _is_scalar(value: object) -> bool:
    return isinstance(value, str | int | float)


def _mapping(value: object) -> Mapping[str, object]:
    return value if isinstance(value, Mapping) else {}
