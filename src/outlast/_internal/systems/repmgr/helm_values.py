"""Imports values of Bitnami's ``postgresql-ha`` chart, which runs repmgr behind Pgpool-II.

Source: the chart's values.yaml and templates in bitnami/charts.
"""

from __future__ import annotations

from typing import Final

from outlast._internal.translate import bitnami_values as bitnami
from outlast._internal.translate.helm import CHART_DEFAULT, ChartImporter, Values, keys_of
from outlast._internal.translate.kubernetes import flag, take_pods, whole_number
from outlast._internal.translate.walk import Walk
from outlast.plugins.postgres import sdk as pg
from outlast.sdk import At

_SERVERS: Final = "postgresql"
_NODES: Final = 3
_PGPOOL_KEYS: Final = {
    "replicaCount",
    "adminUsername",
    "adminPassword",
    "numInitChildren",
    "customUsers",
    "resources",
}
_TIMING: Final = {
    "repmgrReconnectAttempts": ("reconnect_attempts", 2),
    "repmgrReconnectInterval": ("reconnect_interval", 3),
}
_FENCING: Final = {
    "repmgrChildNodesCheckInterval": ("child_nodes_check_interval", 5),
    "repmgrChildNodesConnectedMinCount": ("child_nodes_connected_min_count", 1),
    "repmgrChildNodesDisconnectTimeout": ("child_nodes_disconnect_timeout", 30),
}
"""Maps each of the chart's fencing keys to its repmgr.conf setting and the chart's default value."""


def _matches(values: Values, chart: str) -> bool:
    return (
        chart in ("postgresql-ha", "postgresqlha")
        or any(key.startswith(("repmgr", "syncReplication")) for key in keys_of(values, _SERVERS))
        or ("pgpool" in values and "replicaCount" in keys_of(values, _SERVERS))
        or bool((keys_of(values, "pgpool") | keys_of(values, "global", "pgpool")) & _PGPOOL_KEYS)
    )


def _take(walk: Walk, name: str) -> None:
    draft, at = walk.draft, walk.at(_SERVERS, "replicaCount")
    draft.claim("repmgr", 9, walk.at(_SERVERS))
    draft.warn(
        None,
        "the chart puts Pgpool-II in front of repmgr; in the lab, clients connect directly",
        replaces="routing",
    )
    count = whole_number(walk, _SERVERS, "replicaCount")
    if count is None:
        count = len(draft.nodes) or _NODES
        draft.assume(pg.Fact.NODES, CHART_DEFAULT)
    take_pods(draft, at, name or _SERVERS, count)
    if flag(walk, "witness", "create"):
        draft.service("witness", "witness", walk.at("witness", "create"))
        draft.accept(walk.at("witness", "create"), "a witness")
    bitnami.take_identity(
        walk,
        tag=bitnami.stated(walk, "postgresqlImage.tag", "postgresql.image.tag"),
        database=bitnami.stated(walk, "global.postgresql.database", "postgresql.database"),
        user=bitnami.stated(walk, "global.postgresql.username", "postgresql.username"),
    )
    is_synchronous = flag(walk, _SERVERS, "syncReplication")
    sync_at = At(at.file, None, "") if is_synchronous is None else walk.at(_SERVERS, "syncReplication")
    method = walk.text(_SERVERS, "syncReplicationMode")
    bitnami.take_replicas(walk, _SERVERS, sync_at, count - 1 if is_synchronous else 0, method)
    _take_repmgr(walk)
    if connections := whole_number(walk, _SERVERS, "maxConnections"):
        draft.default(
            ("postgresql", "parameters", "max_connections"), connections, "postgresql.maxConnections"
        )
    bitnami.take_configuration(walk, "postgresql.configuration", "postgresql.extendedConf")
    unseen = ("repmgrConfiguration", "configurationCM", "extendedConfCM", "extraEnvVarsCM")
    bitnami.warn_of_unseen(walk, *(f"{_SERVERS}.{key}" for key in unseen))
    walk.rest("the lab does not run Pgpool-II in front of repmgr", "pgpool")


def _take_repmgr(walk: Walk) -> None:
    draft, settings = walk.draft, dict(_TIMING)
    if flag(walk, _SERVERS, "repmgrFenceOldPrimary"):
        draft.take(
            walk.at(_SERVERS, "repmgrFenceOldPrimary"), ("repmgr", "child_nodes_disconnect_command"), "fence"
        )
        settings |= _FENCING
    for key, (setting, default) in settings.items():
        if (value := whole_number(walk, _SERVERS, key, least=1)) is not None:
            draft.take(walk.at(_SERVERS, key), ("repmgr", setting), value)
        draft.default(("repmgr", setting), default, CHART_DEFAULT)
    if (timeout := whole_number(walk, _SERVERS, "repmgrConnectTimeout")) is not None:
        draft.take(
            walk.at(_SERVERS, "repmgrConnectTimeout"), ("repmgr", "conninfo"), f"connect_timeout={timeout}"
        )
    draft.default(("repmgr", "conninfo"), "connect_timeout=5", CHART_DEFAULT)


CHART: Final = ChartImporter("helm-postgresql-ha", 32, _matches, _take)
