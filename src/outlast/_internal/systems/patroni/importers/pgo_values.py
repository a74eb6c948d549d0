"""Imports the Helm values of Crunchy's postgrescluster and Percona's pg-db charts for the PGO operator.

Source: the templates of the two charts.
"""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.document import Document
from outlast._internal.systems.patroni.importers import operator
from outlast._internal.translate.draft import Draft, cluster_name
from outlast._internal.translate.evidence import Fact, Precedence
from outlast._internal.translate.helm import CHART_DEFAULT, ChartImporter, Values
from outlast._internal.translate.kubernetes import Resource, lookup, take_pods, whole_number
from outlast._internal.translate.walk import Walk

_CRUNCHY_KEYS: Final = {
    "instanceReplicas",
    "instanceSize",
    "pgBouncerReplicas",
    "pgBouncerConfig",
    "pgBackRestConfig",
}
_PERCONA_KEYS: Final = {"crVersion", "pmm", "proxy", "backups"}
_PERCONA_NODES: Final = 3


def _matches(values: Values, chart: str) -> bool:
    """Return whether the values belong to Crunchy's postgrescluster chart or Percona's pg-db chart.

    The key ``postgresVersion`` alone is not proof. Other charts for the same operator have that key too, but their
    remaining keys differ.
    """
    instances = values.get("instances")
    if not isinstance(instances, list | None):
        return False
    has_sets = any(lookup(instance, "dataVolumeClaimSpec") for instance in instances or ())
    if has_sets or chart in ("postgrescluster", "pg-db") or values.keys() & _CRUNCHY_KEYS:
        return True
    is_minimal = values.keys() <= {"postgresVersion", "apiVersion", "name", "patroni", "users"}
    return "postgresVersion" in values and bool(instances or is_minimal or "crVersion" in values)


def _prepare(resource: Resource, draft: Draft) -> Document:
    """Return the Helm values as the operator applies them.

    ``config.parameters`` is removed with a warning, because Crunchy's and Percona's charts both ignore it.
    """
    document = resource.document
    if lookup(document.data, "config", "parameters"):
        at = Walk(document, draft, resource.file).at("config", "parameters")
        draft.warn(
            at,
            "these values are ignored because the chart does not use them; if your chart does, import its "
            "rendered output",
        )
        document = document.with_value(
            ("config", "parameters"), None, document.place(("config", "parameters"))
        )
    return operator.as_crunchy_runs_it(Resource(document, resource.file), draft, ())


def _take(walk: Walk, name: str) -> None:
    draft = walk.draft
    if not walk.text("fullnameOverride") and (own := cluster_name(walk.text("name"))):
        draft.take(walk.at("name"), ("name",), name := own, precedence=Precedence.OVERRIDE)
    is_percona = any(walk.get_unseen(key) is not None for key in _PERCONA_KEYS)
    operator.take_operator(draft, walk.at("postgresVersion"))
    if walk.items("instances"):
        operator.take_instances(walk, name)
    elif count := whole_number(walk, "instanceReplicas"):
        take_pods(draft, walk.at("instanceReplicas"), name, count)
    else:
        take_pods(draft, walk.at("instances"), name, _PERCONA_NODES if is_percona else 1)
        draft.assume(Fact.NODES, CHART_DEFAULT)
    operator.take_crunchy_settings(walk)
    if walk.mapping("pgBouncerConfig"):
        operator.take_crunchy_pooler(walk, "pgBouncerConfig")
    elif whole_number(walk, "pgBouncerReplicas") or (is_percona and not walk.mapping("proxy", "pgBouncer")):
        operator.take_pooler(walk, walk.at("pgBouncerReplicas"), "session", "pgBouncerConfig", "pool_mode")


CHART: Final = ChartImporter("helm-pgo", 34, _matches, _take, _prepare)
