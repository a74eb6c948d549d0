"""Exports patroni.yml for the user's machines, with passwords from the environment."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.lab.clusters import exports
from outlast._internal.lab.clusters.export_coverage import PRIORITIES, ROLES, TAGS, Coverage
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.postgres.servers.seed import SUPERUSER
from outlast._internal.postgres.servers.settings import POSTGRES_PORT, REPLICATOR, hba_lines
from outlast._internal.systems.etcd import export as etcd
from outlast._internal.systems.etcd.member import CLIENT_PORT
from outlast._internal.systems.patroni import settings
from outlast._internal.systems.patroni.section import PATRONI

DATA_DIR: Final = "/var/lib/postgresql/data"
_CHECKSUMS_BY_DEFAULT: Final = 18
"""The first PostgreSQL version in which initdb enables checksums by default and has --no-data-checksums."""
_PASSWORDS: Final = "PATRONI_SUPERUSER_PASSWORD, PATRONI_REPLICATION_PASSWORD and PATRONI_RESTAPI_PASSWORD"


def config_files(spec: ClusterSpec, defaults: Mapping[str, object] | None = None) -> dict[str, str]:
    """Return each node's patroni.yml and the etcd options, by file name.

    Args:
        defaults: Settings that apply unless the cluster's ``patroni`` section overrides them.
    """
    files = {f"{node.name}.patroni.yml": _patroni_yml(spec, node, defaults or {}) for node in spec.nodes}
    return files | etcd.config_files(spec)


def config_coverage(spec: ClusterSpec) -> Coverage:
    """Return which settings ``config_files`` exports, and which it cannot."""
    held = (
        *(ROLES, PRIORITIES, TAGS, "sync", "sync_strict", "sync_standbys", "profile", "watchdog"),
        *("fsync", "checksums", "version", "postgresql", "patroni"),
    )
    gaps = {
        f"postgresql.parameters.{name}": "Patroni manages this parameter"
        for name in ("cluster_name", "unix_socket_directories")
        if name in POSTGRESQL.of(spec).parameters
    }
    if spec.primary() != spec.nodes[0]:
        gaps[ROLES] = f"the first node to start becomes the primary; start {spec.primary().name} first"
    if not spec.checksums and spec.version is None:
        gaps["checksums"] = (
            f"PostgreSQL {_CHECKSUMS_BY_DEFAULT} and later enable data checksums by default; set version explicitly"
        )
    return Coverage(held, gaps) | etcd.config_coverage(spec)


def configurations(
    spec: ClusterSpec, patroni_defaults: Mapping[str, object] | None = None, *, metrics: bool = False
) -> dict[str, str]:
    """Return the configuration files of a cluster and its services.

    Args:
        patroni_defaults: Additional defaults for each patroni.yml.
    """
    files = exports.config_files(spec, metrics=metrics)
    return files | config_files(spec, patroni_defaults) if spec.system == "patroni" else files


def _checksum_options(spec: ClusterSpec) -> list[str]:
    if spec.checksums:
        return ["data-checksums"]
    return ["no-data-checksums"] if (spec.version or 0) >= _CHECKSUMS_BY_DEFAULT else []


def _patroni_yml(spec: ClusterSpec, node: NodeSpec, defaults: Mapping[str, object]) -> str:
    document: dict[str, object] = {
        "scope": spec.name,
        "name": node.name,
        "restapi": {
            "listen": f"{node.address}:{settings.REST_PORT}",
            "connect_address": f"{node.address}:{settings.REST_PORT}",
            "authentication": {"username": settings.REST_USER},
        },
        "etcd3": {"hosts": [f"{member.address}:{CLIENT_PORT}" for member in spec.dcs]},
        "bootstrap": {
            "dcs": settings.dynamic_document(spec, settings.timing(spec)),
            "initdb": [{"encoding": "UTF8"}, *_checksum_options(spec)],
            "pg_hba": hba_lines(spec),
        },
        "postgresql": {
            "listen": f"{node.address},127.0.0.1:{POSTGRES_PORT}",
            "connect_address": f"{node.address}:{POSTGRES_PORT}",
            "data_dir": DATA_DIR,
            "authentication": {"superuser": {"username": SUPERUSER}, "replication": {"username": REPLICATOR}},
        },
        "watchdog": {"mode": "required" if spec.watchdog else "off"},
        "tags": settings.member_tags(node),
    }
    if spec.version is not None:
        document = settings.merge(
            document, {"postgresql": {"bin_dir": f"/usr/lib/postgresql/{spec.version}/bin"}}
        )
    own = {key: value for key, value in PATRONI.of(spec).items() if key not in settings.DYNAMIC_KEYS}
    head = (
        f"# Patroni configuration for {node.name} in cluster {spec.name}. Passwords come from the environment: "
        f"{_PASSWORDS}."
    )
    return f"{head}\n{exports.yaml_text(settings.merge(settings.merge(document, defaults), own))}"
