"""Imports Helm values for Bitnami's ``postgresql`` chart, which runs a primary and read replicas without failover.

The keys that the chart used before version 11 are also read.

Source: the chart's values.yaml and templates in bitnami/charts.
"""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.importers.base import At, shown
from outlast._internal.deployment.formats.values import switch
from outlast._internal.translate import bitnami_values as bitnami
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.helm import CHART_DEFAULT, ChartImporter, Values, keys_of
from outlast._internal.translate.kubernetes import (
    flag,
    lookup,
    take_pods,
    warn_of_replica,
    whole_number,
)
from outlast._internal.translate.walk import Walk

_OWN_KEYS: Final = {"postgresqlUsername", "postgresqlPassword", "postgresqlDatabase", "postgresqlDataDir"}


def _matches(values: Values, chart: str) -> bool:
    """Return whether the values belong to this chart.

    ``architecture``, ``auth`` and ``primary`` are not enough, because Bitnami's charts for other databases
    have them too.
    """
    is_named = chart in ("postgresql", "postgres") or str(lookup(values, "image", "repository")).endswith(
        "/postgresql"
    )
    return bool(
        values.keys()
        & ({"architecture", "auth", "primary", *_OWN_KEYS} if is_named else {"postgresqlDataDir"})
        or (len(values.keys() & _OWN_KEYS) > 1 and values.keys() & {"replication", "persistence"})
        or keys_of(values, "readReplicas")
        or keys_of(values, "auth") & {"postgresPassword", "enablePostgresUser"}
        or keys_of(values, "replication") & {"synchronousCommit", "numSynchronousReplicas", "slaveReplicas"}
        or (keys_of(values, "global", "postgresql", "auth") and values.keys() & {"architecture", "primary"})
    )


def _take(walk: Walk, name: str) -> None:
    draft = walk.draft
    draft.claim("streaming", 9, walk.at("architecture"))
    _claim_other_managers(walk)
    if draft.system == "streaming":
        draft.warn(
            None,
            "the chart has no automatic failover; in the lab, Outlast acts as the operator and promotes a standby",
        )
    _take_sync(walk, is_replicated=_take_nodes(walk, name))
    bitnami.take_identity(
        walk,
        tag=("image", "tag"),
        database=bitnami.stated(
            walk, "global.postgresql.auth.database", "auth.database", "postgresqlDatabase"
        ),
        user=bitnami.stated(walk, "global.postgresql.auth.username", "auth.username", "postgresqlUsername"),
    )
    if flag(walk, "primary", "standby", "enabled"):
        warn_of_replica(draft, walk.at("primary", "standby", "enabled"))
    bitnami.take_configuration(
        walk,
        "postgresqlConfiguration",
        "primary.configuration",
        "postgresqlExtendedConf",
        "primary.extendedConfiguration",
    )
    bitnami.warn_of_unseen(
        walk,
        *("primary.existingConfigmap", "primary.existingExtendedConfigmap", "primary.extraEnvVarsCM"),
        *("readReplicas.extendedConfiguration", "configurationConfigMap", "extendedConfConfigMap"),
    )


def _claim_other_managers(walk: Walk) -> None:
    """Record Patroni, repmgr or Pgpool-II as the cluster manager if the values have an enabled section for it.

    Bitnami's chart has no such sections, so values with one belong to another chart that resembles Bitnami's.
    """
    for manager in ("patroni", "repmgr", "pgpool"):
        section = walk.get_unseen(manager)
        if isinstance(section, dict) and section and switch(section.get("enabled")) is not False:
            walk.draft.claim(manager, 9, walk.at(manager))
            bitnami.warn_of_unseen(walk, manager)


def _take_nodes(walk: Walk, name: str) -> bool:
    """Add the primary and its replicas to the imported cluster. Return whether the Helm values enable replication."""
    architecture = walk.text("architecture")
    if architecture not in ("", "standalone", "replication"):
        raise walk.at("architecture").error(f"must be standalone or replication, got {shown(architecture)}")
    is_replicated = (
        architecture == "replication" if architecture else bool(flag(walk, "replication", "enabled"))
    )
    path = bitnami.stated(
        walk, "replication.slaveReplicas", "replication.readReplicas", "readReplicas.replicaCount"
    )
    if (
        is_replicated
        and not architecture
        and (walk.get_unseen("auth") or walk.get_unseen("readReplicas", "replicaCount"))
    ):
        walk.draft.warn(
            walk.at("replication", "enabled"),
            "the chart has ignored this value since version 11, so your cluster may be a single server unless "
            "architecture is set to replication; the lab includes the replicas",
        )
    replicas = whole_number(walk, *path) if is_replicated else 0
    if replicas is None:
        replicas = 1
        walk.draft.assume(Fact.NODES, CHART_DEFAULT)
    take_pods(walk.draft, walk.at(*path), name or "postgresql", 1 + replicas)
    return is_replicated


def _take_sync(walk: Walk, *, is_replicated: bool) -> None:
    """Import the number of synchronous replicas. The chart ignores it if ``synchronousCommit`` is off."""
    path = ("replication", "numSynchronousReplicas")
    count = whole_number(walk, *path)
    at = At(walk.at().file, None, "") if count is None else walk.at(*path)
    commit = shown(switch(walk.get("replication", "synchronousCommit")) or "off")
    if count and (commit == "off" or not is_replicated):
        needs = "replication.synchronousCommit" if is_replicated else "architecture: replication"
        walk.draft.warn(at, f"the chart ignores this value without {needs}, so replication is asynchronous")
        count = 0
    bitnami.take_replicas(walk, "primary", at, count or 0, commit="" if commit == "off" else commit)


CHART: Final = ChartImporter("helm-postgresql", 33, _matches, _take)
