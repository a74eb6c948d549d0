"""The settings of a CloudNativePG Cluster that decide how it fails over, and the times that follow from them.

Settings are named by their dotted path in the resource, which is also how a report prints a fix.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any, Final

from outlast._internal.base.config import ClusterSpec, NodeSpec
from outlast._internal.deployment.operators.cloudnative_timing import DEFAULTS, FailoverTimes
from outlast._internal.places.attached.spec import as_name
from outlast._internal.places.kubernetes.cloudnative.section import SECTION, SYSTEM
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError
from outlast._internal.places.kubernetes.operators.base import dig
from outlast._internal.places.kubernetes.operators.cloudnative import CloudNativePG
from outlast._internal.results.history.review import REVIEW_KEY

INSTANCES: Final = "spec.instances"
UPDATE_METHOD: Final = "spec.primaryUpdateMethod"
UPDATE_STRATEGY: Final = "spec.primaryUpdateStrategy"
ISOLATION_CHECK: Final = "spec.probes.liveness.isolationCheck.enabled"
SYNC_METHOD: Final = "spec.postgresql.synchronous.method"
SYNC_NUMBER: Final = "spec.postgresql.synchronous.number"
DURABILITY: Final = "spec.postgresql.synchronous.dataDurability"
FAILOVER_QUORUM: Final = "spec.postgresql.synchronous.failoverQuorum"
MIN_SYNC: Final = "spec.minSyncReplicas"
MAX_SYNC: Final = "spec.maxSyncReplicas"
COMMIT: Final = "spec.postgresql.parameters.synchronous_commit"
TOLERATIONS: Final = "spec.affinity.tolerations"

_DEFAULTS: Final[Mapping[str, object]] = {
    **DEFAULTS,
    INSTANCES: 1,
    UPDATE_METHOD: "restart",
    UPDATE_STRATEGY: "unsupervised",
    ISOLATION_CHECK: True,
    SYNC_METHOD: "",
    SYNC_NUMBER: 0,
    DURABILITY: "required",
    FAILOVER_QUORUM: False,
    MIN_SYNC: 0,
    MAX_SYNC: 0,
    COMMIT: "on",
    TOLERATIONS: [],
}


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterSettings:
    """The failover settings of one CloudNativePG Cluster, optionally with a fix applied.

    Attributes:
        stated: The values in the user's manifest, with the operator's defaults for the missing ones.
        version: The operator's version, or "" if it is unknown.
        has_pooler: Whether the clients connect through a pooler.
        corrections: The values that would correct the errors that the configuration review found.
        fix: The changed settings to try as a fix, by dotted path. If it has the special key ``REVIEW_KEY``,
            ``corrections`` is applied too.
    """

    stated: Mapping[str, Any]
    version: str = ""
    has_pooler: bool = False
    corrections: Mapping[str, Any] = field(default_factory=dict)
    fix: Mapping[str, Any] = field(default_factory=dict)

    @classmethod
    def of(cls, spec: ClusterSpec) -> ClusterSettings:
        """Return the settings that are stored in ``spec``, which must have been built by ``as_cluster``."""
        stored: Any = SECTION.of(spec)
        return cls(**stored)

    def __getitem__(self, path: str) -> Any:
        corrections = self.corrections if REVIEW_KEY in self.fix else {}
        return {**self.stated, **corrections, **self.fix}[path]

    @property
    def required_standbys(self) -> int:
        """The number of standbys that a commit must wait for even while standbys are down."""
        return int(self[SYNC_NUMBER]) if self[SYNC_METHOD] and self[DURABILITY] == "required" else 0

    @property
    def times(self) -> FailoverTimes:
        """How long a failover takes with these settings."""
        return FailoverTimes(lambda path: int(self[path]))

    def as_cluster(self, name: str, nodes: Sequence[str] = ()) -> ClusterSpec:
        """Return the spec of the cluster to assess.

        Args:
            nodes: The instances' names. The default is the names in a new Cluster: NAME-1, NAME-2, and so on.
        """
        names = nodes or [f"{name}-{number + 1}" for number in range(self[INSTANCES])]
        is_synchronous = len(names) > 1 and bool(self[SYNC_METHOD] or self[MAX_SYNC])
        document: Any = {
            "name": as_name(name),
            "system": SYSTEM,
            "nodes": [
                NodeSpec(name=as_name(node), role="standby" if at else "primary")
                for at, node in enumerate(names)
            ],
            "sync": "off" if not is_synchronous else "on" if self[SYNC_METHOD] == "first" else "quorum",
            SECTION.key: asdict(self),
        }
        return ClusterSpec(**document)


def stated_settings(resource: Mapping[str, Any]) -> dict[str, Any]:
    """Return a Cluster resource's failover settings by dotted path, with the operator's defaults for missing ones."""
    return {path: dig(resource, path, default) for path, default in _DEFAULTS.items()}


async def running_settings(kubectl: Kubectl, name: str) -> dict[str, Any]:
    """Return the settings of a running Cluster, or an empty dict if the Cluster cannot be read."""
    try:
        return stated_settings(await kubectl.get(CloudNativePG.resource_type, name))
    except KubectlError:
        return {}


def with_fix(spec: ClusterSpec, fix: Mapping[str, object]) -> ClusterSpec:
    """Return the spec of the cluster under assessment, with the settings in ``fix`` changed."""
    settings = replace(ClusterSettings.of(spec), fix=dict(fix))
    return replace(settings.as_cluster(spec.name), differences=spec.differences)
