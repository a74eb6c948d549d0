"""Lists the user's Kubernetes resources that the test copy of a cluster lacks, and marks those that matter."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

from outlast._internal.assess.kubernetes.manifest import UserManifest
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.formats.manifests import ManifestResource

_POLICY_KINDS: Final = ("NetworkPolicy", "PodDisruptionBudget", "LimitRange", "ResourceQuota")
"""The suffixes of the resource kinds that can block replication, the operator, an eviction or a new pod."""
_SELECTOR_KEYS: Final = ("podSelector", "endpointSelector", "selector")
_OPERATOR_LABELS: Final = ("cnpg.io/", "role")
"""The prefixes of labels that the operator sets. Unless such a label's value is known, any value is taken to match."""


def not_applied(manifest: UserManifest, applied: Collection[ManifestResource]) -> Iterator[LabDifference]:
    """Yield a ``LabDifference`` for the user's resources that are not applied to the test copy of the cluster.

    A resource that may affect the copy's pods gets its own entry, which is marked ``decisive`` because it could
    change a verdict. The remaining resources get one entry for each Kubernetes kind.
    """
    kinds = dict.fromkeys(found.kind for found in manifest.resources)
    policies = [
        found
        for kind in kinds
        for found in manifest.beside_cluster(kind)
        if _may_affect(found, manifest.cluster)
    ]
    for policy in policies:
        lab = "not applied, although it may affect the database's pods"
        yield _difference(policy, f"the {policy.kind} {policy.name}", lab, decisive=True)
    others = [found for found in manifest.resources if found not in applied and found not in policies]
    first_of_kind = {found.kind: found for found in reversed(others)}
    for kind, found in sorted(first_of_kind.items()):
        yield _difference(found, f"kind: {kind}", "not applied", decisive=False)


def _difference(resource: ManifestResource, yours: str, lab: str, *, decisive: bool) -> LabDifference:
    return LabDifference(
        file=resource.file, line=resource.line_of("kind"), yours=yours, lab=lab, decisive=decisive
    )


def _may_affect(resource: ManifestResource, cluster: ManifestResource) -> bool:
    if resource.kind == "Service":  # a Service that selects one instance does not follow a failover
        return str(resource.get("spec", "selector", "cnpg.io/instanceName")).startswith(f"{cluster.name}-")
    if not resource.kind.endswith(_POLICY_KINDS):
        return False
    labels = _pod_labels(cluster)
    return all(
        labels[key] in values if key in labels else key.startswith(_OPERATOR_LABELS)
        for key, values in _required_labels(resource)
    )


def _required_labels(resource: ManifestResource) -> Iterator[tuple[str, list[Any]]]:
    """Yield each label that a policy's pods must have, with its allowed values. Other conditions are ignored."""
    for key in _SELECTOR_KEYS:
        if isinstance(wanted := resource.get("spec", key, "matchLabels"), Mapping):
            yield from ((str(name), [value]) for name, value in wanted.items())
        expressions = resource.get("spec", key, "matchExpressions")
        if not isinstance(expressions, list):
            continue
        for entry in expressions:
            if (
                isinstance(entry, Mapping)
                and entry.get("operator") == "In"
                and isinstance(entry.get("values"), list)
            ):
                yield str(entry.get("key")), entry["values"]


def _pod_labels(cluster: ManifestResource) -> dict[str, Any]:
    labels: dict[str, Any] = {}
    for path in (("metadata", "labels"), ("spec", "inheritedMetadata", "labels")):
        if isinstance(stated := cluster.get(*path), Mapping):
            labels |= stated
    return labels | {
        "cnpg.io/cluster": cluster.name,
        "app.kubernetes.io/name": "postgresql",
        "app.kubernetes.io/instance": cluster.name,
        "app.kubernetes.io/component": "database",
        "app.kubernetes.io/managed-by": "cloudnative-pg",
    }
