"""Lists the user's resources that a copy lacks, and decides which of them could change a result."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

from outlast.history._lab_differences import LabDifference
from outlast.plugins._deployment.formats.manifests import ManifestResource
from outlast.plugins.kubernetes._assess.manifest import UserManifest

_SELECTORS: Final = {
    "NetworkPolicy": "podSelector",
    "CiliumNetworkPolicy": "endpointSelector",
    "PodDisruptionBudget": "selector",
}
"""The kinds that can block replication, the operator or an eviction, with the key that selects their pods."""
_OPERATOR_LABELS: Final = ("cnpg.io/", "role")
"""The beginnings of the labels whose values differ between a cluster's pods."""


def not_applied(manifest: UserManifest, applied: Collection[ManifestResource]) -> Iterator[LabDifference]:
    """Yield a decisive difference for each policy that may select the copy's pods, and one for each other kind."""
    policies = [
        found
        for kind, key in _SELECTORS.items()
        for found in manifest.beside_cluster(kind)
        if _may_select(found.get("spec", key, "matchLabels"), manifest.cluster)
    ]
    for policy in policies:
        lab = "not applied, although it may select the database's pods"
        yield _difference(policy, f"the {policy.kind} {policy.name}", lab, decisive=True)
    others = [found for found in manifest.resources if found not in applied and found not in policies]
    first_of_kind = {found.kind: found for found in reversed(others)}
    for kind, found in sorted(first_of_kind.items()):
        yield _difference(found, f"kind: {kind}", "not applied", decisive=False)


def _difference(resource: ManifestResource, yours: str, lab: str, *, decisive: bool) -> LabDifference:
    return LabDifference(
        file=resource.file, line=resource.line_of("kind"), yours=yours, lab=lab, decisive=decisive
    )


def _may_select(wanted: object, cluster: ManifestResource) -> bool:
    """Return False if a label rules the cluster's pods out. Expressions are assumed to match."""
    labels: dict[str, Any] = {
        "cnpg.io/cluster": cluster.name,
        "app.kubernetes.io/name": "postgresql",
        "app.kubernetes.io/instance": cluster.name,
        "app.kubernetes.io/component": "database",
        "app.kubernetes.io/managed-by": "cloudnative-pg",
    }
    for path in (("metadata", "labels"), ("spec", "inheritedMetadata", "labels")):
        if isinstance(stated := cluster.get(*path), Mapping):
            labels = {**stated, **labels}
    return not isinstance(wanted, Mapping) or all(
        labels[key] == value if key in labels else str(key).startswith(_OPERATOR_LABELS)
        for key, value in wanted.items()
    )
