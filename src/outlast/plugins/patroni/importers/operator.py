"""Manifests of Kubernetes operators: Zalando's postgresql, CloudNativePG's Cluster, Crunchy's and Percona's clusters.

Source: Postgres Operator documentation, "Cluster manifest reference"; CloudNativePG documentation, "API Reference",
"Replication"; PGO documentation, "PostgresCluster".
"""

from __future__ import annotations

import re
from typing import Final

from outlast.config.document import kind_of
from outlast.config.importers.base import At, Source
from outlast.plugins.patroni.importers.patroni import dynamic, hba, initdb
from outlast.plugins.postgres.importers.draft import Draft, cluster_name
from outlast.plugins.postgres.importers.postgres import take_parameters, take_version, why_no_user
from outlast.plugins.postgres.importers.walk import Walk, switch

_KIND: Final = re.compile(r"^kind:\s*[\"']?(\w+)", re.MULTILINE)
_CLUSTERS: Final = ("postgresql", "PostgresCluster", "PerconaPGCluster")
_CLOUDNATIVE: Final = re.compile(r"^apiVersion:\s*[\"']?postgresql\.cnpg\.io/", re.MULTILINE)
_IMAGE_VERSION: Final = re.compile(r":(\d{2}(?:\.\d{1,2})?)(?!\d)")


class OperatorImporter:
    """Reads a cluster's manifest, also from a file with other resources beside it."""

    name = "operator"
    rank = 30

    def fits(self, source: Source) -> bool:
        """Its kind is one of theirs."""
        return bool(set(_KIND.findall(source.text)) & set(_CLUSTERS) or _CLOUDNATIVE.search(source.text))

    def read(self, source: Source, draft: Draft) -> None:
        """Take instances, parameters and what Patroni is told."""
        named = False
        for document in source.documents():
            match = _KIND.search(document.text)
            kind = match[1] if match else ""
            line = document.text[: match.start()].count("\n") + 1 if match else None
            is_cluster = kind in _CLUSTERS or (kind == "Cluster" and _CLOUDNATIVE.search(document.text))
            if is_cluster and not named:
                named = True
                _cluster(Walk(document.yaml(), draft, source.file), kind)
            elif kind == "Pooler" and _CLOUDNATIVE.search(document.text):
                _cloudnative_pooler(Walk(document.yaml(), draft, source.file))
            else:
                why = "one import makes one cluster: the first" if is_cluster else "for Kubernetes only"
                draft.leave_out(At(source.file, line, f"kind: {kind}"), why)
        if not named:
            raise At(source.file, None, "").error(
                "holds no cluster",
                hint="name the manifest whose kind is Cluster, postgresql or PostgresCluster",
            )


def _cluster(walk: Walk, kind: str) -> None:
    walk.draft.claim("patroni", 9, walk.at("kind"))
    walk.get("apiVersion"), walk.get("kind")
    name = walk.text("metadata", "name")
    if name:
        walk.draft.take(walk.at("metadata", "name"), ("name",), cluster_name(name))
    own = (
        "Patroni and etcd do here what CloudNativePG does"
        if kind == "Cluster"
        else "etcd replaces Kubernetes"
    )
    walk.draft.change(walk.at("kind"), f"{own}: the operator itself is not tested")
    if kind == "postgresql":
        _zalando(walk, name)
    elif kind == "Cluster":
        _cloudnative(walk, name)
    else:
        _crunchy(walk, name)
    walk.rest("for Kubernetes only")


def _zalando(walk: Walk, name: str) -> None:
    draft = walk.draft
    _instances(walk, name, "spec", "numberOfInstances")
    _version(walk, r"^(\d{2})", "spec", "postgresql", "version")
    _parameters(walk, "spec", "postgresql", "parameters")
    dynamic(walk, "spec", "patroni")
    hba(walk, "spec", "patroni", "pg_hba")
    initdb(walk, "spec", "patroni", "initdb")
    for user in walk.mapping("spec", "users"):
        walk.get("spec", "users", user)
        _user(walk, user, "spec", "users", user)
    for place, database in enumerate(walk.mapping("spec", "databases")):
        at = walk.at("spec", "databases", database)
        walk.get("spec", "databases", database)
        if place == 0:
            draft.take(at, ("database",), database)
        else:
            draft.leave_out(at, "a lab has one database for the application")
    if walk.get("spec", "enableConnectionPooler") is True:
        _pooler(walk, "spec", "enableConnectionPooler")


def _cloudnative(walk: Walk, name: str) -> None:
    draft = walk.draft
    _instances(walk, name, "spec", "instances", first=1)
    _version(walk, _IMAGE_VERSION.pattern, "spec", "imageName")
    _version(walk, r"^(\d{2})", "spec", "imageCatalogRef", "major")
    _parameters(walk, "spec", "postgresql", "parameters")
    path = ("spec", "postgresql", "shared_preload_libraries")
    if libraries := walk.items(*path):
        take_parameters(draft, {path[-1]: libraries}, lambda _: walk.at(*path))
    hba(walk, "spec", "postgresql", "pg_hba")
    _cloudnative_sync(walk)
    path = ("spec", "bootstrap", "initdb")
    if database := walk.text(*path, "database"):
        draft.take(walk.at(*path, "database"), ("database",), database)
    if owner := walk.text(*path, "owner"):
        _user(walk, owner, *path, "owner")
    if walk.get_unseen(*path, "dataChecksums") is not None:
        checksums = switch(walk.get(*path, "dataChecksums")) is not False
        draft.take(walk.at(*path, "dataChecksums"), ("checksums",), checksums)


def _cloudnative_sync(walk: Walk) -> None:
    """Take synchronous replication: any N standbys is Patroni's quorum, the first N its synchronous mode."""
    draft, path = walk.draft, ("spec", "postgresql", "synchronous")
    number, method = walk.get(*path, "number"), walk.get(*path, "method")
    at = walk.at(*path, "method")
    required = walk.get(*path, "dataDurability") != "preferred"
    if number is None:  # as it was written until CloudNativePG 1.24
        walk.get("spec", "minSyncReplicas")
        number, at, method = walk.get("spec", "maxSyncReplicas"), walk.at("spec", "maxSyncReplicas"), "any"
    if isinstance(number, int) and number > 0:
        sync = "quorum" if method == "any" else "strict" if required else "on"
        draft.take(at, ("sync",), sync)
        if number > 1:
            draft.take(at, ("patroni", "synchronous_node_count"), number)


def _cloudnative_pooler(walk: Walk) -> None:
    """Take a PgBouncer of CloudNativePG's."""
    path = ("spec", "pgbouncer")
    walk.draft.service("pgbouncer", "pgbouncer", walk.at("kind"))
    walk.draft.accept(walk.at("kind"), "a PgBouncer")
    for key in ("apiVersion", "kind"):
        walk.get(key)
    if mode := walk.text(*path, "poolMode"):
        walk.draft.take(walk.at(*path, "poolMode"), ("pgbouncer", "pool_mode"), mode)
    for name in walk.mapping(*path, "parameters"):
        value = walk.text(*path, "parameters", name)
        walk.draft.take(walk.at(*path, "parameters", name), ("pgbouncer", name), value)
    walk.rest("for Kubernetes only")


def _crunchy(walk: Walk, name: str) -> None:
    for index, _ in enumerate(walk.items("spec", "instances")):
        _instances(walk, name, "spec", "instances", index, "replicas")
    _version(walk, r"^(\d{2})", "spec", "postgresVersion")
    for key, ours in (("leaderLeaseDurationSeconds", "ttl"), ("syncPeriodSeconds", "loop_wait")):
        value = walk.get("spec", "patroni", key)
        if isinstance(value, int):
            walk.draft.take(walk.at("spec", "patroni", key), ("patroni", ours), value)
    dynamic(walk, "spec", "patroni", "dynamicConfiguration")
    if walk.get_unseen("spec", "proxy", "pgBouncer") is not None:
        walk.get("spec", "proxy", "pgBouncer")
        _pooler(walk, "spec", "proxy", "pgBouncer")


def _instances(walk: Walk, name: str, *path: str | int, first: int | None = None) -> None:
    """Take a number of instances. first: the number in the first one's name, where it is not that of nodes so far."""
    count = walk.get(*path)
    if count is None and path[-1] in ("replicas", "instances"):
        count = 1
    if isinstance(count, bool) or not isinstance(count, int) or not 1 <= count <= 32:
        raise walk.at(*path).error(f"must be a number of nodes from 1 to 32, got {kind_of(count)}")
    first = len(walk.draft.nodes) if first is None else first
    for place in range(count):
        walk.draft.node(f"{name or 'pg'}-{first + place}", "", None, walk.at(*path))
    walk.draft.accept(walk.at(*path), f"nodes: {count}")


def _version(walk: Walk, pattern: str, *path: str) -> None:
    if walk.get_unseen(*path) is not None:
        match = re.search(pattern, walk.text(*path))
        take_version(walk.draft, match[1] if match else None, walk.at(*path))


def _user(walk: Walk, user: str, *path: str) -> None:
    if reason := why_no_user(walk.draft, user):
        walk.draft.leave_out(walk.at(*path), reason)
    else:
        why = "with a generated password and an application's rights"
        walk.draft.take(walk.at(*path), ("user",), user, why=why)


def _parameters(walk: Walk, *path: str) -> None:
    parameters = walk.mapping(*path)
    walk.get(*path)
    take_parameters(walk.draft, parameters, lambda name: walk.at(*path, name))


def _pooler(walk: Walk, *path: str) -> None:
    walk.draft.service("haproxy", "haproxy", walk.at(*path))
    walk.draft.service("pgbouncer", "pgbouncer", walk.at(*path))
    walk.draft.change(
        walk.at(*path), "a PgBouncer in front of an HAProxy, which does what a Service does in Kubernetes"
    )
