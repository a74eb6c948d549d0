"""The changes to a CloudNativePG Cluster resource that may fix a problem found by an assessment."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from outlast._internal.deployment.operators import cloudnative_timing as timing
from outlast._internal.lab.interfaces.assessment import ObservedSymptom, Remedy
from outlast._internal.places.kubernetes.cloudnative import settings as keys
from outlast._internal.places.kubernetes.cloudnative.settings import ClusterSettings
from outlast._internal.results.history.assessment import FindingKind

_DOWNTIME: Final = (FindingKind.SLOW_RECOVERY, FindingKind.NO_FAILOVER)
_NO_SMART_SHUTDOWN: Final = Remedy(
    {timing.SMART_SHUTDOWN: 0},
    "A server that is stopping ends its sessions at once, so transactions in progress are rolled back.",
)
_ISOLATION_CHECK: Final = Remedy(
    {keys.ISOLATION_CHECK: True},
    "A primary restarts if it reaches neither the API server nor one of its standbys.",
)
_NO_FAILOVER_DELAY: Final = Remedy(
    {timing.FAILOVER_DELAY: 0}, "A brief failure of the primary causes a failover."
)
_QUICK_LIVENESS_S: Final = 20
_QUICK_LIVENESS: Final = Remedy(
    {timing.LIVENESS_PERIOD: 5, timing.LIVENESS_FAILURES: 3},
    "A primary that is isolated for 15 s is stopped. Applying this restarts every pod.",
)
_EVICT_SOONER: Final = {
    "key": "node.kubernetes.io/unreachable",
    "operator": "Exists",
    "effect": "NoExecute",
    "tolerationSeconds": 15,
}
_EARLY_EVICTION: Final = (
    "A pod is evicted 15 s after its node is marked as lost, instead of five minutes. "
    "Applying this restarts every pod."
)
_MORE_INSTANCES: Final = "Each further instance needs its own pod and volume."


def remedies(settings: ClusterSettings, symptom: ObservedSymptom) -> list[Remedy]:
    """Return the remedies for a symptom, in the order in which to try them.

    Each remedy omits the settings that already have the proposed value.
    """
    if symptom.kind is FindingKind.LOST_WRITES:
        offered = list(_durable(settings))
    elif symptom.kind is FindingKind.TWO_WRITERS:
        offered = [_ISOLATION_CHECK, _NO_SMART_SHUTDOWN, *_durable(settings)]
    else:
        offered = list(_faster(settings, symptom)) if symptom.kind in _DOWNTIME else []
    changes = (
        Remedy(
            {path: value for path, value in remedy.settings.items() if settings[path] != value}, remedy.cost
        )
        for remedy in offered
    )
    return [remedy for remedy in changes if remedy.settings]


def _durable(settings: ClusterSettings) -> Iterator[Remedy]:
    """Yield a remedy that makes synchronous replication mandatory, with enough instances to lose one standby."""
    number = settings[keys.SYNC_NUMBER] or 1
    change: dict[str, object] = {
        keys.SYNC_METHOD: settings[keys.SYNC_METHOD] or "any",
        keys.SYNC_NUMBER: number,
        keys.DURABILITY: "required",
        keys.MIN_SYNC: 0,  # the operator rejects MIN_SYNC and MAX_SYNC together with the settings above
        keys.MAX_SYNC: 0,
    }
    if str(settings[keys.COMMIT]).lower() in ("off", "false", "no", "0", "local"):
        change[keys.COMMIT] = "on"
    cost = "Each commit waits for a standby, and writes stop while none is connected."
    if settings[keys.INSTANCES] < number + 2:
        change[keys.INSTANCES] = number + 2
        cost += f" {_MORE_INSTANCES}"
    yield Remedy(change, cost)


def _faster(settings: ClusterSettings, symptom: ObservedSymptom) -> Iterator[Remedy]:
    faults = {step.fault for step in symptom.drill.timeline}
    spare = settings[keys.INSTANCES] - 1 - settings.required_standbys
    if spare < 1 and "pooler_delete" not in faults:
        yield Remedy({keys.INSTANCES: max(3, settings.required_standbys + 2)}, _MORE_INSTANCES)
    if "isolated-standby-still-required" in symptom.causes:
        yield Remedy({keys.INSTANCES: settings[keys.INSTANCES] + 1}, _MORE_INSTANCES)
    if "kubelet-lost" in symptom.causes:
        yield Remedy({keys.TOLERATIONS: _with_early_eviction(settings[keys.TOLERATIONS])}, _EARLY_EVICTION)
    if "smart-shutdown" in symptom.causes:
        yield _NO_SMART_SHUTDOWN
    if symptom.drill.timeline[0].on == "primary" and faults.isdisjoint(
        {"pooler_delete", "rolling_update", None}
    ):
        yield _NO_FAILOVER_DELAY
    if "isolated-primary-not-replaced" in symptom.causes:
        yield _ISOLATION_CHECK
    if "isolated-primary-replaced-late" in symptom.causes:
        yield _NO_SMART_SHUTDOWN
        excess_s = (symptom.outage_s or 0.0) - (symptom.rto_s or 0.0)
        if not settings.times.smart_shutdown_s and excess_s <= settings.times.liveness_s - _QUICK_LIVENESS_S:
            yield _QUICK_LIVENESS


def _with_early_eviction(tolerations: Sequence[Mapping[str, object]]) -> list[Mapping[str, object]]:
    """Return the tolerations plus ``_EVICT_SOONER``, which replaces any existing entry for unreachable nodes."""
    changed = [_EVICT_SOONER if entry.get("key") == _EVICT_SOONER["key"] else entry for entry in tolerations]
    return changed if _EVICT_SOONER in changed else [*changed, _EVICT_SOONER]
