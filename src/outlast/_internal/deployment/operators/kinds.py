"""The kinds of Kubernetes resource that the review reads."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from outlast._internal.deployment.formats.manifests import ManifestResource
from outlast._internal.deployment.operators.cloudnative import CloudNativeCluster
from outlast._internal.deployment.operators.cluster import OperatedCluster
from outlast._internal.deployment.operators.crunchy import CrunchyCluster, PerconaCluster
from outlast._internal.deployment.operators.zalando import ZalandoCluster

CLUSTER_TYPES: Final[Mapping[tuple[str, str], type[OperatedCluster]]] = {
    ("postgresql.cnpg.io", "Cluster"): CloudNativeCluster,
    ("postgresql.k8s.enterprisedb.io", "Cluster"): CloudNativeCluster,
    ("acid.zalan.do", "postgresql"): ZalandoCluster,
    ("postgres-operator.crunchydata.com", "PostgresCluster"): CrunchyCluster,
    ("pgv2.percona.com", "PerconaPGCluster"): PerconaCluster,
}
"""The class that models each operator's cluster resource, by API group and kind."""
GROUPS: Final = (*(group for group, _ in CLUSTER_TYPES), "barmancloud.cnpg.io")
ZALANDO_OPTIONS: Final = ("enable_pod_antiaffinity", "pod_role_label", "cluster_name_label")
"""A ConfigMap with one of these keys configures Zalando's operator."""
_COMPANIONS: Final = ("Pooler", "ScheduledBackup", "ObjectStore", "OperatorConfiguration")


def is_reviewed(resource: ManifestResource) -> bool:
    """Return whether the review reads a Kubernetes resource.

    It reads PostgreSQL clusters, related resources such as poolers and backups, and the operator's configuration.
    """
    if resource.kind == "ConfigMap":
        return any(resource.get("data", key) is not None for key in ZALANDO_OPTIONS)
    is_companion = resource.group in GROUPS and resource.kind in _COMPANIONS
    return is_companion or (resource.group, resource.kind) in CLUSTER_TYPES


def may_be_template(text: str) -> bool:
    """Return whether a text looks like a template for Go, Jinja, ERB, Terraform, ytt, makejinja or envsubst."""
    return re.search(r"\{\{|\{%|<%|%\{|#@|#%|\[\[|<<[ \t]*\w|\$[({]", text) is not None


def cluster_type_in(document: str) -> type[OperatedCluster] | None:
    """Return the class for the cluster in a document, or None. This works even for a template or invalid YAML."""
    for (group, kind), cluster_type in CLUSTER_TYPES.items():
        patterns = (
            rf"""(^apiVersion|"apiVersion"):[ \t]*["']?{re.escape(group)}/""",
            rf"""(^kind|"kind"):[ \t]*["']?{kind}(?![\w.-])""",
        )
        if group in document and all(re.search(pattern, document, re.MULTILINE) for pattern in patterns):
            return cluster_type
    return None
