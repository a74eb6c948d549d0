"""Imports CloudNativePG's Cluster and Pooler resources, and the values of its ``cluster`` Helm chart.

The lab uses Patroni as a stand-in for the operator.

Source: CloudNativePG's API reference and pkg/postgres; the chart's templates in cloudnative-pg/charts.
"""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.importers.base import At, shown
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.helm import CHART_DEFAULT, ChartImporter, Values, keys_of
from outlast._internal.translate.kubernetes import (
    flag,
    take_owner,
    take_pods,
    take_tag,
    warn_of_replica,
    whole_number,
)
from outlast._internal.translate.postgres import take_hba, take_parameters
from outlast._internal.translate.synchronous import take_sync
from outlast._internal.translate.walk import Walk

_DEFAULT: Final = "CloudNativePG's default"
_PARAMETERS: Final = {
    "wal_level": "logical",
    "wal_keep_size": "512MB",
    "wal_sender_timeout": "5s",
    "wal_receiver_timeout": "5s",
}
_ANY_LAG_BYTES: Final = 2**40
"""A practically unlimited failover lag: CloudNativePG promotes the best standby however far it lags."""
_CHART_NODES: Final = 3
_CHART_KEYS: Final = {
    "storage",
    "imageName",
    "imageCatalogRef",
    "initdb",
    "postgresql",
    "enableSuperuserAccess",
}


def take_cluster(walk: Walk, name: str) -> None:
    """Import a CloudNativePG Cluster resource."""
    draft = walk.draft
    _take_instances(walk, "spec", name, (1, _DEFAULT))
    if not _take_image(walk, "spec"):
        if major := walk.text("spec", "imageCatalogRef", "major"):
            take_tag(draft, walk.at("spec", "imageCatalogRef", "major"), major)
        else:
            draft.unknown(Fact.VERSION, "the default depends on the operator version")
    _take_postgresql(walk, "spec")
    if walk.mapping("spec", "postgresql", "synchronous"):
        _take_synchronous(walk, "spec", "postgresql", "synchronous")
    elif (most := whole_number(walk, "spec", "maxSyncReplicas")) is not None:
        # Do not use Patroni's strict synchronous mode, which blocks commits when no standby is ready. The
        # operator instead lowers the number of synchronous standbys, even below minSyncReplicas.
        take_sync(draft, walk.at("spec", "maxSyncReplicas"), "quorum" if most else "off", count=most)
        walk.leave_out(
            "the operator waits for fewer standbys when some are unavailable, as Patroni does",
            "spec",
            "minSyncReplicas",
        )
    _take_initdb(walk, "spec", "bootstrap", "initdb")
    if whole_number(walk, "spec", "failoverDelay"):
        draft.warn(
            walk.at("spec", "failoverDelay"),
            "the lab does not support failoverDelay; the closest equivalent is --set patroni.ttl=N",
        )
    if _is_replica(walk, name):
        warn_of_replica(draft, walk.at("spec", "replica"))


def take_pooler(walk: Walk, *path: str | int) -> None:
    """Import a PgBouncer pooler whose ``poolMode`` and ``parameters`` are at ``path``."""
    draft = walk.draft
    draft.service("pgbouncer", "pgbouncer", walk.at(*path))
    draft.accept(walk.at(*path), "a PgBouncer")
    if mode := walk.text(*path, "poolMode"):
        draft.take(walk.at(*path, "poolMode"), ("pgbouncer", "pool_mode"), mode)
    draft.default(("pgbouncer", "pool_mode"), "session", _DEFAULT)
    for name in walk.mapping(*path, "parameters"):
        draft.take(
            walk.at(*path, "parameters", name), ("pgbouncer", name), walk.text(*path, "parameters", name)
        )


def _stand_in(draft: Draft, at: At) -> None:
    draft.claim("patroni", 9, at)
    if draft.options.system is None:
        draft.default(("production_manager",), "CloudNativePG", "the manifest's kind")
    draft.assume(Fact.MANAGER, "Patroni is used in place of CloudNativePG", at)
    draft.unknown(Fact.TIMING, "CloudNativePG has no equivalent settings, so the lab uses Patroni's defaults")
    draft.warn(
        at,
        "CloudNativePG does not use Patroni. The lab uses your nodes and PostgreSQL settings with Patroni's "
        "failover and fencing, so it does not test the operator. To test it, run outlast attach "
        "k8s://NAMESPACE/NAME",
        replaces="failover",
    )
    draft.default(("sync",), "off", _DEFAULT)
    draft.default(("patroni", "maximum_lag_on_failover"), _ANY_LAG_BYTES, _DEFAULT)
    draft.default(("patroni", "postgresql", "use_pg_rewind"), True, _DEFAULT)
    for name, value in _PARAMETERS.items():
        draft.default(("postgresql", "parameters", name), value, _DEFAULT)


def _take_instances(walk: Walk, root: str, name: str, default: tuple[int, str]) -> None:
    _stand_in(walk.draft, walk.at(root))
    count = whole_number(walk, root, "instances")
    if count is None:
        count = len(walk.draft.nodes) or default[0]
        walk.draft.assume(Fact.NODES, default[1])
    take_pods(walk.draft, walk.at(root, "instances"), name, count, first=1)


def _take_image(walk: Walk, root: str) -> bool:
    """Import the PostgreSQL version from the tag of ``imageName``. Return whether an image is set."""
    if image := walk.text(root, "imageName"):
        tag = image.partition("@")[0].rpartition("/")[2].partition(":")[2]
        take_tag(walk.draft, walk.at(root, "imageName"), tag)
    return bool(image)


def _take_postgresql(walk: Walk, root: str) -> None:
    path = (root, "postgresql", "parameters")
    take_parameters(walk.draft, walk.mapping(*path), lambda name: walk.at(*path, name))
    walk.get(*path)
    preload = (root, "postgresql", "shared_preload_libraries")
    if libraries := walk.items(*preload):
        take_parameters(walk.draft, {preload[-1]: libraries}, lambda _: walk.at(*preload))
    hba = (root, "postgresql", "pg_hba")
    take_hba(walk.draft, [(walk.at(*hba, index), str(line)) for index, line in enumerate(walk.items(*hba))])


def _take_synchronous(walk: Walk, *path: str) -> None:
    """Import CloudNativePG's ``synchronous`` section as the equivalent Patroni mode.

    The method ``any`` becomes quorum commit, and ``first`` becomes synchronous mode. The mode is strict
    unless ``dataDurability`` is ``preferred``.
    """
    method = _choice(walk, ("any", "first"), *path, "method")
    durability = _choice(walk, ("required", "preferred", ""), *path, "dataDurability")
    number = whole_number(walk, *path, "number", least=1)
    if number is None:
        raise walk.at(*path).error(
            "is missing the number field", hint="set both method and number, as CloudNativePG requires"
        )
    mode = "quorum" if method == "any" else "on"
    take_sync(walk.draft, walk.at(*path, "method"), mode, count=number, strict=durability != "preferred")
    for key in ("standbyNamesPre", "standbyNamesPost", "maxStandbyNamesFromCluster"):
        if walk.get(*path, key) not in (None, []):
            walk.draft.warn(
                walk.at(*path, key),
                f"{key} is ignored: in the lab, every node can be a synchronous standby and external servers cannot",
                about_sync=True,
            )


def _choice(walk: Walk, choices: tuple[str, ...], *path: str) -> str:
    value = walk.text(*path)
    if value not in choices:
        raise walk.at(*path).error(
            f"must be {' or '.join(filter(None, choices))}, got {shown(value) or 'nothing'}"
        )
    return value


def _take_initdb(walk: Walk, *path: str) -> None:
    draft = walk.draft
    if database := walk.text(*path, "database"):
        draft.take(walk.at(*path, "database"), ("database",), database)
    if owner := walk.text(*path, "owner"):
        take_owner(draft, walk.at(*path, "owner"), owner)
    if (checksums := flag(walk, *path, "dataChecksums")) is not None:
        draft.take(walk.at(*path, "dataChecksums"), ("checksums",), checksums)


def _is_replica(walk: Walk, name: str) -> bool:
    path = ("spec", "replica")
    if not walk.mapping(*path):
        return False
    enabled = flag(walk, *path, "enabled")
    return (walk.text(*path, "self") or name) != walk.text(*path, "primary") if enabled is None else enabled


def _matches(values: Values, chart: str) -> bool:
    own = keys_of(values, "cluster")
    if values.get("type") in ("postgresql", "postgis", "timescaledb") and (own or "mode" in values):
        return True
    beside = chart == "cluster" or "backups" in values or "poolers" in values or keys_of(values, "version")
    has_own_keys = keys_of(values, "cluster", "postgresql") & {"synchronous", "parameters"}
    return bool(has_own_keys or ("instances" in own and (beside or own & _CHART_KEYS)))


def _take_values(walk: Walk, name: str) -> None:
    draft = walk.draft
    _take_instances(walk, "cluster", name, (_CHART_NODES, CHART_DEFAULT))
    has_catalog = walk.get_unseen("cluster", "imageCatalogRef", "name") or walk.get_unseen(
        "imageCatalog", "images"
    )
    if has_catalog or not _take_image(walk, "cluster"):
        if version := walk.text("version", "postgresql"):
            take_tag(draft, walk.at("version", "postgresql"), version)
        else:
            draft.unknown(Fact.VERSION, "the default depends on the chart version")
    _take_postgresql(walk, "cluster")
    if walk.mapping("cluster", "postgresql", "synchronous"):
        _take_synchronous(walk, "cluster", "postgresql", "synchronous")
    _take_initdb(walk, "cluster", "initdb")
    if walk.text("mode") == "replica":
        warn_of_replica(draft, walk.at("mode"))
    poolers = range(len(walk.items("poolers")))
    if writers := [index for index in poolers if walk.text("poolers", index, "type") in ("", "rw")]:
        take_pooler(walk, "poolers", writers[0])
    # older chart versions have a single ``pooler`` instead of a list
    elif walk.get_unseen("pooler", "enabled") is True:
        take_pooler(walk, "pooler")


CHART: Final = ChartImporter("helm-cloudnative-pg", 31, _matches, _take_values)
