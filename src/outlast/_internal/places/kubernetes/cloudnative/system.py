"""Describes CloudNativePG to an assessment: its failover time, the rules for its logs, and its possible fixes.

The system is registered as ``cloudnative-pg``, but no lab can run it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces.assessment import ObservedSymptom, Remedy
from outlast._internal.lab.interfaces.base import ClusterView, OutageModel, Progress
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.system import System
from outlast._internal.places.kubernetes.cloudnative.remedies import remedies
from outlast._internal.places.kubernetes.cloudnative.section import SYSTEM
from outlast._internal.places.kubernetes.cloudnative.settings import ClusterSettings, with_fix

_NO_LAB: Final = "CloudNativePG runs only in Kubernetes; use outlast assess FILE --kubernetes CONTEXT"


class UnstartedCluster:
    """A placeholder for a cluster. Its purpose is to report how long a failover may take with the user's settings.

    No drill runs on it. Drills attach to the real cluster in Kubernetes instead.
    """

    def __init__(self, lab: Lab, spec: ClusterSpec) -> None:
        self.lab, self.spec = lab, spec
        self.credentials = Credentials({}, lab.folder)

    @property
    def model(self) -> OutageModel:
        """The time that a failover may take."""
        reason = "the readiness probe, failoverDelay, the primary's lease and the promotion"
        return OutageModel(ClusterSettings.of(self.spec).times.stopped_primary_s, reason)

    async def view(self) -> ClusterView:
        raise UnavailableError(_NO_LAB)

    async def start_node(self, node: str) -> None:
        raise UnavailableError(_NO_LAB)


class CloudNativeSystem(System[UnstartedCluster]):
    """CloudNativePG, in your own Kubernetes cluster: outlast assess FILE --kubernetes CONTEXT."""

    name = SYSTEM
    cluster_type = UnstartedCluster

    def illegal(self, spec: ClusterSpec) -> str | None:
        return _NO_LAB

    def ports(self, spec: ClusterSpec) -> Mapping[str, int]:
        return {}

    async def deploy(self, lab: Lab, spec: ClusterSpec, progress: Progress) -> UnstartedCluster:
        raise UnavailableError(_NO_LAB)

    def attach(self, lab: Lab, spec: ClusterSpec) -> UnstartedCluster:
        return UnstartedCluster(lab, spec)

    def installed_versions(self, spec: ClusterSpec) -> Mapping[str, str]:
        version = ClusterSettings.of(spec).version
        return {"CloudNativePG": version} if version else {}

    def log_rules(self) -> list[Path]:
        """Return the log rule files of the operator, followed by those of PostgreSQL."""
        return [*super().log_rules(), *system("streaming").log_rules()[-1:]]

    def remedies(self, spec: ClusterSpec, symptom: ObservedSymptom) -> Sequence[Remedy]:
        return remedies(ClusterSettings.of(spec), symptom)

    def remedied_spec(self, spec: ClusterSpec, settings: Mapping[str, object]) -> ClusterSpec:
        return with_fix(spec, settings)
