"""Reads the anti-affinity rules and spread constraints by which Kubernetes keeps a cluster's pods apart.

Their label selectors are not evaluated: each is assumed to match the cluster's pods.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

from outlast._internal.base.config.formats.base import Path
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.operators.resource import ResourceValues

NODE_KEY: Final = "kubernetes.io/hostname"
ZONE_KEY: Final = "topology.kubernetes.io/zone"


@dataclass(slots=True)
class PodSpread:
    """The topology keys over which a cluster's pods are spread.

    Attributes:
        at: The most relevant setting, at which a finding is reported.
        pinned_by: The setting that confines all pods to one Kubernetes node, if any.
    """

    at: FileSetting
    required: set[str] = field(default_factory=set)
    preferred: set[str] = field(default_factory=set)
    pinned_by: FileSetting | None = None

    def add(self, key: str, *, is_required: bool) -> None:
        """Add a topology key."""
        (self.required if is_required else self.preferred).add(key)

    def add_anti_affinity(self, values: ResourceValues, path: Path) -> None:
        """Add the terms of a PodAntiAffinity."""
        for term in values.entries(*path, "requiredDuringSchedulingIgnoredDuringExecution"):
            self.required.add(values.at(*term, "topologyKey").text)
        for term in values.entries(*path, "preferredDuringSchedulingIgnoredDuringExecution"):
            self.preferred.add(values.at(*term, "podAffinityTerm", "topologyKey").text)

    def add_constraints(self, values: ResourceValues, path: Path) -> None:
        """Add a list of TopologySpreadConstraint."""
        for constraint in values.entries(*path):
            is_required = (
                values.at(*constraint, "whenUnsatisfiable").text == "DoNotSchedule"
                and values.integer(*constraint, "maxSkew", default=1) == 1
            )
            self.add(values.at(*constraint, "topologyKey").text, is_required=is_required)
