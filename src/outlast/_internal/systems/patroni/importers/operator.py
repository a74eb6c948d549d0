"""Imports Kubernetes manifests of the Zalando, Crunchy, Percona and CloudNativePG operators.

Sources: the operators' manifest references, and the code of Zalando's postgres-operator, Spilo and Crunchy's PGO.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.document import Document
from outlast._internal.base.config.importers.base import At, Source, shown
from outlast._internal.systems.patroni.importers import cloudnative
from outlast._internal.systems.patroni.importers.dynamic import dynamic
from outlast._internal.systems.patroni.importers.patroni import initdb
from outlast._internal.systems.patroni.importers.servers import hba, shared_section
from outlast._internal.translate.draft import Draft, cluster_name
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.harmless import KUBERNETES_HARMLESS
from outlast._internal.translate.kubernetes import (
    KUBERNETES_ONLY,
    Resource,
    environment,
    flag,
    lookup,
    resources,
    take_owner,
    take_pods,
    take_tag,
    warn_of_replica,
    whole_number,
)
from outlast._internal.translate.walk import Walk

_CRUNCHY: Final = ("PostgresCluster", "PerconaPGCluster")
_CLOUDNATIVE: Final = ("postgresql.cnpg.io/", "postgresql.k8s.enterprisedb.io/")
_OURS: Final = re.compile(
    r"""(?:^[ \t-]*|[{,] ?)"?(kind"?:\s*["']?(postgresql|PostgresCluster|PerconaPGCluster)\b"""
    r"""|apiVersion"?:\s*["']?postgresql\.(cnpg|k8s\.enterprisedb)\.io/)""",
    re.MULTILINE,
)
_ZALANDO_KEYS: Final = (
    *("initdb", "pg_hba", "ttl", "loop_wait", "retry_timeout", "maximum_lag_on_failover", "slots"),
    *("synchronous_mode", "synchronous_mode_strict", "synchronous_node_count", "failsafe_mode"),
)
"""The only keys of ``spec.patroni`` that Zalando's operator passes on to Patroni."""
_SPILO_LAG_BYTES: Final = 33554432
_CRUNCHY_TIMING: Final = {"ttl": ("leaderLeaseDurationSeconds", 30), "loop_wait": ("syncPeriodSeconds", 10)}
_DYNAMIC: Final = ("patroni", "dynamicConfiguration")


class OperatorImporter:
    """Reads a cluster's manifest, even from a file or list that also holds other resources."""

    name = "operator"
    rank = 30

    def fits(self, source: Source) -> bool:
        """Return whether the file contains a resource of a supported operator."""
        return _OURS.search(source.text) is not None

    def read(self, source: Source, draft: Draft) -> None:
        """Import one of the file's clusters, and its connection pooler."""
        found = list(resources(source, _OURS, draft))
        chosen = _chosen([document for document in found if _is_cluster(document)], draft)
        if chosen is not None:
            _take_cluster(chosen, draft)
        for resource in found:
            if resource is not chosen and not _took_pooler(resource, chosen, draft):
                draft.leave_out(
                    resource.at,
                    "belongs to a different cluster" if _is_cluster(resource) else KUBERNETES_ONLY,
                    harmless=_is_cluster(resource),
                )


def _is_cluster(resource: Resource) -> bool:
    kind = resource.text("kind")
    is_cloudnative = kind == "Cluster" and resource.text("apiVersion").startswith(_CLOUDNATIVE)
    return is_cloudnative or kind in ("postgresql", *_CRUNCHY)


def _chosen(clusters: list[Resource], draft: Draft) -> Resource | None:
    """Return the cluster to import, or None.

    If several clusters have the same name, the user selects one as NAMESPACE/NAME.
    """
    uses = Counter(cluster.text("metadata", "name") for cluster in clusters)
    named: dict[str, Resource] = {}
    for cluster in clusters:
        name = cluster.text("metadata", "name")
        name = name if uses[name] == 1 else f"{cluster.text('metadata', 'namespace') or 'default'}/{name}"
        if named.setdefault(name, cluster) is not cluster:
            raise cluster.at.error(
                f"is a duplicate definition of cluster {shown(name)}", hint="remove one of the definitions"
            )
    if not named or (len(named) == 1 and draft.options.cluster not in (None, *named)):
        return None  # the requested cluster may be in another file
    return named[draft.select({name: cluster.at for name, cluster in named.items()})]


def _took_pooler(resource: Resource, cluster: Resource | None, draft: Draft) -> bool:
    """Import a resource if it is the cluster's first read-write Pooler. Return whether it was imported."""
    if resource.text("kind") != "Pooler" or resource.text("spec", "type") not in ("", "rw"):
        return False
    owner = resource.text("spec", "cluster", "name")
    known = draft.settings.get(("name",), (draft.options.cluster or owner,))[0]
    name = cluster.text("metadata", "name") if cluster else str(known)
    if cluster_name(owner) != cluster_name(name) or "pgbouncer" in draft.services:
        return False
    walk = Walk(resource.document, draft, resource.file)
    cloudnative.take_pooler(walk, "spec", "pgbouncer")
    walk.rest(KUBERNETES_ONLY, "spec", harmless=KUBERNETES_HARMLESS)
    return True


def _take_cluster(resource: Resource, draft: Draft) -> None:
    kind, name = resource.text("kind"), resource.text("metadata", "name")
    prepare = as_crunchy_runs_it if kind in _CRUNCHY else _as_zalando_runs_it
    walk = Walk(resource.document if kind == "Cluster" else prepare(resource, draft), draft, resource.file)
    walk.get("apiVersion"), walk.get("kind"), walk.get("metadata", "name")
    if cluster_name(name):
        draft.take(walk.at("metadata", "name"), ("name",), cluster_name(name))
    if kind == "Cluster":
        cloudnative.take_cluster(walk, name)
    else:
        take_operator(draft, walk.at("kind"))
        (_crunchy if kind in _CRUNCHY else _zalando)(walk, name)
    walk.rest(KUBERNETES_ONLY, harmless=KUBERNETES_HARMLESS)


def take_operator(draft: Draft, at: At) -> None:
    """Select Patroni as the cluster manager, with the defaults that the Patroni operators share."""
    draft.claim("patroni", 9, at)
    draft.change(
        at,
        "the lab uses etcd instead of Kubernetes as Patroni's DCS, and does not test the operator",
        replaces="failover",
    )
    draft.default(("sync",), "off", "the operator's default")
    draft.default(("checksums",), True, "the operator's default")
    draft.default(("patroni", "postgresql", "use_pg_rewind"), True, "the operator's default")


def _without(document: Document, path: tuple[str, ...], keys: Collection[str]) -> Document:
    """Return a copy of the document with ``keys`` removed from the mapping at ``path``."""
    mapping = lookup(document.data, *path)
    if not isinstance(mapping, dict):
        return document
    kept = {key: value for key, value in mapping.items() if key not in keys}
    return replace(document.with_value(path, kept, document.place(path)), places=document.places)


def _as_zalando_runs_it(resource: Resource, draft: Draft) -> Document:
    """Return the manifest without the ``spec.patroni`` keys that Zalando's operator ignores.

    The operator ignores unknown keys, and treats a zero as unset.
    """
    walk, path, dropped = Walk(resource.document, draft, resource.file), ("spec", "patroni"), []
    for key, value in walk.mapping(*path).items():
        if key not in _ZALANDO_KEYS:
            draft.warn(
                walk.at(*path, key),
                "the operator does not support this setting, so it is ignored",
                harmless=True,
            )
        if key not in _ZALANDO_KEYS or (value == 0 and value is not False):
            draft.leave_out(
                walk.at(*path, key), "the operator does not pass this setting to Patroni", harmless=True
            )
            dropped.append(key)
    return _without(resource.document, path, dropped)


def _zalando(walk: Walk, name: str) -> None:
    draft, count = walk.draft, whole_number(walk, "spec", "numberOfInstances")
    if count is None and not draft.nodes and draft.options.nodes is None:
        raise walk.at("spec").error(
            "is missing numberOfInstances", hint="set the number of nodes with --nodes"
        )
    if count is not None:
        take_pods(draft, walk.at("spec", "numberOfInstances"), name, count)
    _take_major(walk, "spec", "postgresql", "version")
    draft.default(("patroni", "maximum_lag_on_failover"), _SPILO_LAG_BYTES, "Spilo's default")
    dynamic(walk, "spec", "patroni")
    shared_section(walk, "spec", "postgresql")
    hba(walk, "spec", "patroni", "pg_hba")
    initdb(walk, "spec", "patroni", "initdb")
    databases = walk.mapping("spec", "databases")
    for database, owner in list(databases.items())[:1]:
        walk.get("spec", "databases", database)
        draft.take(walk.at("spec", "databases", database), ("database",), database)
        take_owner(draft, walk.at("spec", "databases", database), str(owner))
    walk.rest("a lab has only one application database", "spec", "databases", harmless=".*")
    for user in walk.mapping("spec", "users"):
        walk.get("spec", "users", user)
        take_owner(draft, walk.at("spec", "users", user), user)
    pooled = flag(walk, "spec", "enableConnectionPooler")
    if pooled or (pooled is None and walk.get_unseen("spec", "connectionPooler") is not None):
        take_pooler(
            walk, walk.at("spec", "enableConnectionPooler"), "transaction", "spec", "connectionPooler", "mode"
        )
    if walk.get("spec", "standby"):
        warn_of_replica(draft, walk.at("spec", "standby"))
    for variable, path in environment(walk, "spec", "env").items():
        if variable.startswith("PATRONI_") or variable == "SPILO_CONFIGURATION":
            draft.warn(
                walk.at(*path), f"{shown(variable)} was not imported, but it may change Patroni's settings"
            )


def as_crunchy_runs_it(resource: Resource, draft: Draft, root: tuple[str, ...] = ("spec",)) -> Document:
    """Return the manifest with ``dynamicConfiguration`` adjusted as Crunchy's operator would adjust it.

    The operator overrides ``ttl``, ``loop_wait`` and ``use_pg_rewind``. Parameters in ``spec.config`` take
    precedence, so they are removed from ``dynamicConfiguration``.
    """
    walk, document = Walk(resource.document, draft, resource.file), resource.document
    section = (*root, *_DYNAMIC)
    for key, (own_key, default) in _CRUNCHY_TIMING.items():
        own, given = whole_number(walk, *root, "patroni", own_key), walk.get(*section, key)
        if given is not None and given != (own or default):
            draft.warn(
                walk.at(*section, key),
                f"the operator overrides this setting with {own_key} ({own or default})",
                harmless=True,
            )
        if own or given is not None:
            place = document.place((*root, "patroni", own_key) if own else (*section, key))
            document = document.with_value((*section, key), own or default, place)
    document = _without(document, (*section, "postgresql"), ("use_pg_rewind",))
    return _without(
        document, (*section, "postgresql", "parameters"), walk.mapping(*root, "config", "parameters")
    )


def _crunchy(walk: Walk, name: str) -> None:
    take_instances(walk, name, "spec")
    take_crunchy_settings(walk, "spec")
    shared_section(walk, "spec", "config")


def take_instances(walk: Walk, name: str, *root: str) -> None:
    """Import the pods of all of Crunchy's instance sets as nodes."""
    draft, sets = walk.draft, range(len(walk.items(*root, "instances")))
    counts = [whole_number(walk, *root, "instances", index, "replicas") for index in sets]
    if not counts and not draft.nodes and draft.options.nodes is None:
        raise walk.at(*root).error("defines no instances", hint="set the number of nodes with --nodes")
    if counts:
        take_pods(draft, walk.at(*root, "instances"), name, sum(1 if n is None else n for n in counts))


def take_crunchy_settings(walk: Walk, *root: str) -> None:
    """Import the settings that appear both in a PostgresCluster's spec and in the values of Crunchy's Helm chart."""
    draft = walk.draft
    _take_major(walk, *root, "postgresVersion")
    for own_key, _ in _CRUNCHY_TIMING.values():
        walk.get(*root, "patroni", own_key)
    draft.default(("patroni", "postgresql", "use_slots"), False, "the operator's default")
    draft.default(("postgresql", "parameters", "wal_level"), "logical", "the operator's default")
    dynamic(walk, *root, *_DYNAMIC)
    for index, _ in enumerate(walk.items(*root, "users")):
        take_owner(draft, walk.at(*root, "users", index), walk.text(*root, "users", index, "name"))
        if ("database",) not in draft.settings and (
            databases := walk.items(*root, "users", index, "databases")
        ):
            draft.take(walk.at(*root, "users", index, "databases"), ("database",), databases[0])
    take_crunchy_pooler(walk, *root, "proxy", "pgBouncer")
    if walk.mapping(*root, "standby") and flag(walk, *root, "standby", "enabled") is not False:
        warn_of_replica(draft, walk.at(*root, "standby"))


def take_crunchy_pooler(walk: Walk, *path: str) -> None:
    """Import Crunchy's PgBouncer section at ``path``, unless it is absent or has zero replicas."""
    draft = walk.draft
    if walk.get_unseen(*path) is not None and whole_number(walk, *path, "replicas") != 0:
        take_pooler(walk, walk.at(*path), "session", *path, "config", "global", "pool_mode")
        for key in (key for key in walk.mapping(*path, "config", "global") if key != "pool_mode"):
            setting = (*path, "config", "global", key)
            draft.take(walk.at(*setting), ("pgbouncer", key), walk.text(*setting))


def _take_major(walk: Walk, *path: str) -> None:
    if version := walk.text(*path):
        take_tag(walk.draft, walk.at(*path), version)
    else:
        walk.draft.unknown(Fact.VERSION, "the manifest does not specify a version")


def take_pooler(walk: Walk, at: At, default_mode: str, *mode_path: str) -> None:
    """Add a PgBouncer, and an HAProxy that stands in for the Kubernetes Service.

    Args:
        default_mode: The operator's default pool mode.
        mode_path: The key path at which the manifest may set the pool mode.
    """
    draft = walk.draft
    draft.service("haproxy", "haproxy", at)
    draft.service("pgbouncer", "pgbouncer", at)
    draft.change(at, "the lab runs PgBouncer in front of HAProxy, which replaces the Kubernetes Service")
    if mode := walk.text(*mode_path):
        draft.take(walk.at(*mode_path), ("pgbouncer", "pool_mode"), mode)
    draft.default(("pgbouncer", "pool_mode"), default_mode, "the operator's default")
