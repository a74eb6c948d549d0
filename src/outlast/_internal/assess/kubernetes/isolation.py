"""Turns the user's CloudNativePG resources into a test copy of the cluster that cannot reach production."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from outlast._internal.assess.kubernetes.catalogs import copy_catalogs
from outlast._internal.assess.kubernetes.known_keys import (
    CATALOG_SPEC,
    CLUSTER_SPEC,
    MAY_DELAY,
    MAY_REACH_OUT,
    PGBOUNCER_CONTAINER,
    POOLER_SPEC,
    SQL_NOT_RUN,
    UNKNOWN,
    keep_known,
)
from outlast._internal.assess.kubernetes.manifest import UserManifest
from outlast._internal.assess.kubernetes.not_applied import not_applied
from outlast._internal.assess.kubernetes.other_hosts import (
    parameter_leads_out,
    value_leads_out,
)
from outlast._internal.assess.kubernetes.renaming import STANDBY_LISTS, rename_cluster, unique_name
from outlast._internal.assess.kubernetes.resource_copy import ResourceCopy
from outlast._internal.assess.kubernetes.sql_scripts import INITDB, isolate_sql
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.base.secrets import redacted_value

_HARMLESS_VARIABLE: Final = re.compile(
    r"TZ|LANG|LC_[A-Z]+|GO(GC|MAXPROCS|MEMLIMIT|DEBUG|TRACEBACK)|MALLOC_[A-Z_]+|LD_LIBRARY_PATH"
)
_IMAGE_PATHS: Final = re.compile(r"(\$\{image_root\}[\w./-]*:?)+")
_OPERATOR_ANNOTATION: Final = re.compile(r"(alpha\.)?cnpg\.io/")
_KNOWN_ANNOTATIONS: Final = (
    *("livenessPinger", "failoverQuorum", "skipEmptyWalArchiveCheck", "skipWalArchiving", "coredumpFilter"),
    *("validation", "reloadedAt", "enableInstancePprof", "forceLegacyBackup", "volumeSnapshotDeadline"),
)
_STEERING_ANNOTATION: Final = re.compile(r"cnpg\.io/(hibernation|fencedInstances|podPatch|reconcil)")
"""Matches the annotations that stop the operator or the servers, or that can change anything in a pod."""
_ACTIVE_LABEL: Final = re.compile(
    r"identity|aadpodid|inject|istio|linkerd|velero|recurring-job|backup|argocd|fluxcd|^outlast/"
)
"""Matches the labels that other Kubernetes controllers react to, which are removed from the test copy.

All other labels are kept, because pod scheduling rules may select them.
"""
_OUTSIDE_LOGIN: Final = re.compile(r"\S+\s+\S+\s+\S+\s+(ldap|radius|oauth|gss|pam)(\s|$)")
"""Matches a login method that asks another host. The first three fields are a type, a database and a user."""


@dataclass(frozen=True, slots=True)
class IsolatedResources:
    """The Kubernetes resources for a test copy of the user's cluster, and how they differ from the user's files.

    ``resources`` is in the order in which to apply them.
    """

    resources: list[dict[str, Any]]
    differences: tuple[LabDifference, ...]

    @property
    def cluster(self) -> dict[str, Any]:
        """The copy's Cluster."""
        return next(found for found in self.resources if found["kind"] == "Cluster")


def isolated(
    manifest: UserManifest,
    provisioned: Mapping[str, bool],
    *,
    name: str = "",
    is_fenced: bool = False,
    operator_plugins: Sequence[str] = (),
) -> IsolatedResources:
    """Return test copies of a Cluster, its Poolers, ConfigMaps and image catalogs, without access to production.

    Raises ConfigError.

    Args:
        provisioned: For each storage class of the test cluster, whether it creates new volumes. "" is the
            default class.
        name: The name of the copy's Cluster and namespace. The default is a new one.
        is_fenced: Whether a NetworkPolicy is proved to keep the copy inside its namespace.
        operator_plugins: The plugins that the operator adds to each Cluster that does not list them.
    """
    cluster = ResourceCopy(manifest.cluster)
    config_maps = isolate_sql(cluster, manifest, is_fenced=is_fenced)
    _isolate_cluster(cluster)
    if operator_plugins and isinstance(cluster.get("spec"), dict):
        cluster.set(("spec", "plugins"), [{"name": plugin, "enabled": False} for plugin in operator_plugins])
    _use_new_volumes(cluster, provisioned)
    poolers = [_isolated_pooler(ResourceCopy(pooler)) for pooler in manifest.poolers]
    for further in [pooler for pooler in poolers if pooler.get("spec", "type") in (None, "rw")][1:]:
        further.note(
            ("metadata", "name"), "the clients use only the first Pooler of the primary", decisive=True
        )
    catalogs = [_isolated_catalog(catalog) for catalog in copy_catalogs(manifest, cluster, poolers)]
    name = name or unique_name()
    for copy in (cluster, *poolers):
        _isolate_metadata(copy, ("metadata",))
        copy.refuse_variables()
        rename_cluster(copy, manifest.cluster.name, name)
    copies = [*config_maps, *catalogs, cluster, *poolers]
    differences = sorted(
        (difference for copy in copies for difference in copy.differences),
        key=lambda difference: (difference.file, difference.line or 0),
    )
    left_out = not_applied(manifest, [copy.original for copy in copies])
    return IsolatedResources([copy.data for copy in copies], (*differences, *left_out))


def _isolate_cluster(cluster: ResourceCopy) -> None:
    _refuse_replica_cluster(cluster)
    _start_empty(cluster)
    cluster.remove((*INITDB, "import", "postImportApplicationSQL"), SQL_NOT_RUN, decisive=True)
    keep_known(cluster, ("spec",), CLUSTER_SPEC)
    _isolate_metadata(cluster, ("spec", "inheritedMetadata"))
    server = ("spec", "postgresql")
    for owner in (("spec",), *cluster.entries(*server, "extensions")):
        cluster.remove_where((*owner, "env"), _is_unsafe_variable, MAY_REACH_OUT)
    _isolate_server(cluster, server)
    for names in STANDBY_LISTS:
        if cluster.get(*server, "synchronous", names):
            instead = "these standbys are absent, so only the copy's own instances confirm commits"
            cluster.note((*server, "synchronous", names), instead, decisive=True)
    _remove_if_arguments_lead_out(cluster, (*INITDB, "options"))


def _isolate_server(copy: ResourceCopy, server: Path) -> None:
    """Remove the login rules and parameters of PostgreSQL or PgBouncer that have another host or a credential."""
    copy.remove_where((*server, "pg_hba"), lambda line: _OUTSIDE_LOGIN.search(str(line)), MAY_REACH_OUT)
    for parameter in copy.entries(*server, "parameters"):
        name, value = str(parameter[-1]), copy.get(*parameter)
        is_credential = "." in name and redacted_value(value, name) != value  # only extensions take any
        if is_credential or parameter_leads_out(name, value):
            copy.remove(parameter, MAY_REACH_OUT)


def _remove_if_arguments_lead_out(copy: ResourceCopy, path: Path) -> None:
    words = " ".join(text for _path, text in copy.texts(*path)).split()
    if any(value_leads_out(word) or value_leads_out(word.rpartition("=")[2]) for word in words):
        copy.remove(path, MAY_REACH_OUT, decisive=True)


def _is_unsafe_variable(variable: Any) -> bool:
    if not isinstance(variable, dict) or not variable.keys() <= {"name", "value"}:
        return True
    name, value = str(variable.get("name")), str(variable.get("value"))
    return not (_HARMLESS_VARIABLE.fullmatch(name) or _IMAGE_PATHS.fullmatch(value))


def _refuse_replica_cluster(cluster: ResourceCopy) -> None:
    primary = cluster.get("spec", "replica", "primary")
    own_name = cluster.get("spec", "replica", "self") or cluster.original.name
    if cluster.get("spec", "replica", "enabled") or primary not in (None, "", own_name):
        raise ConfigError(
            "this is a replica cluster, which accepts no writes and follows another cluster",
            file=cluster.original.file,
            line=cluster.original.line_of("spec", "replica"),
            hint="assess the primary cluster, or remove spec.replica to assess this one as if it were promoted",
        )


def _start_empty(cluster: ResourceCopy) -> None:
    """Make the cluster bootstrap with initdb instead of a restore or a clone. The database keeps its name and owner."""
    for method in cluster.entries("spec", "bootstrap"):
        if isinstance(method[-1], str) and method[-1] != "initdb":
            names = {key: name for key in ("database", "owner") if (name := cluster.get(*method, key))}
            cluster.remove(method, "the copy starts with an empty database")
            cluster.set(INITDB, cluster.get(*INITDB) or names)


def _isolate_metadata(copy: ResourceCopy, path: Path) -> None:
    instead = "left out, so that no other controller acts on the copy"
    annotations = (*path, "annotations")
    for entry in copy.entries(*annotations):
        key = str(entry[-1])
        if _STEERING_ANNOTATION.match(key):
            is_set = copy.get(*entry) not in ("off", "enabled", "[]")  # these values are the defaults
            copy.remove(entry, "the operator runs the copy as it does by default", decisive=is_set)
        elif not _OPERATOR_ANNOTATION.match(key):
            copy.remove(entry, instead)
        elif key.partition("/")[2] not in _KNOWN_ANNOTATIONS:
            copy.remove(entry, UNKNOWN, decisive=True)
    copy.remove_where((*path, "labels"), lambda key: _ACTIVE_LABEL.search(str(key)), instead)


def _use_new_volumes(cluster: ResourceCopy, provisioned: Mapping[str, bool]) -> None:
    storages: list[Path] = [("spec", "storage"), ("spec", "walStorage")]
    storages += [(*tablespace, "storage") for tablespace in cluster.entries("spec", "tablespaces")]
    claims = [(*storage, "pvcTemplate") for storage in storages]
    ephemeral = ("spec", "ephemeralVolumeSource", "volumeClaimTemplate", "spec")
    claims.append(ephemeral)
    classes = [
        *((*path, "storageClass") for path in storages),
        *((*path, "storageClassName") for path in claims),
    ]
    for path in classes:
        name = cluster.get(*path)
        if name == "" or (name is not None and not provisioned.get(str(name))):
            reason = (
                "may hand out existing data" if name in ("", *provisioned) else "is not in the test cluster"
            )
            del cluster.get(*path[:-1])[path[-1]]  # even "" is a difference: it asks for an existing volume
            cluster.note(path, f"the copy uses the default storage class, because this one {reason}")
    for storage in filter(lambda path: cluster.get(*path), (*storages, ephemeral)):
        stated = any(cluster.get(*path) for path in classes if path[: len(storage)] == storage)
        if not stated and not provisioned.get(""):
            raise ConfigError(
                "the copy needs new volumes, but the test cluster has no default storage class that creates them",
                file=cluster.original.file,
                line=cluster.original.line_of(*storage),
                hint="mark one as the default, or set storageClass. The class must have no unclaimed volumes and no "
                "fixed directory; see kubectl get storageclass,persistentvolume",
            )


def _isolated_catalog(catalog: ResourceCopy) -> ResourceCopy:
    keep_known(catalog, ("spec",), CATALOG_SPEC)
    for image in catalog.entries("spec", "images"):
        for extension in catalog.entries(*image, "extensions"):
            catalog.remove_where((*extension, "env"), _is_unsafe_variable, MAY_REACH_OUT)
    catalog.refuse_variables()
    return catalog


def _isolated_pooler(pooler: ResourceCopy) -> ResourceCopy:
    keep_known(pooler, ("spec",), POOLER_SPEC)
    _isolate_server(pooler, ("spec", "pgbouncer"))
    _isolate_metadata(pooler, ("spec", "template", "metadata"))
    for container in pooler.entries("spec", "template", "spec", "containers"):
        if pooler.get(*container, "name") != "pgbouncer":
            pooler.remove(container, MAY_DELAY, decisive=True)
            continue
        keep_known(pooler, container, PGBOUNCER_CONTAINER)
        for probe in ("livenessProbe", "readinessProbe", "startupProbe"):
            _remove_if_arguments_lead_out(pooler, (*container, probe))
    return pooler
