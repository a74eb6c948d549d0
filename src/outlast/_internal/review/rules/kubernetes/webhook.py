"""The rule for the settings that CloudNativePG's webhook rejects."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.base.wording import plural
from outlast._internal.deployment.formats.conf_units import as_boolean, as_number
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.operators.cloudnative import OBJECT_STORE, SYNCHRONOUS, CloudNativeCluster
from outlast._internal.deployment.operators.cluster import OperatedCluster
from outlast._internal.review.rule import Problem, ReviewRule
from outlast._internal.review.rules.kubernetes.checks import ManifestCheck, manifest_example

_FIXED_PARAMETERS: Final = {
    "synchronous_standby_names": "Use spec.postgresql.synchronous instead",
    "shared_preload_libraries": "Use spec.postgresql.shared_preload_libraries instead",
    "recovery_min_apply_delay": "Use a replica cluster with spec.replica.minApplyDelay instead",
    **dict.fromkeys(("archive_command", "restore_command"), "Use a backup plugin instead"),
    **dict.fromkeys(
        ("primary_conninfo", "primary_slot_name", "hot_standby", "listen_addresses", "restart_after_crash"),
        "Remove it",
    ),
}
"""Some of the parameters that only the operator may set, each with the advice for the user."""
_CHOICES: Final = {
    (*SYNCHRONOUS, "method"): ("any", "first"),
    (*SYNCHRONOUS, "dataDurability"): ("required", "preferred"),
    ("spec", "affinity", "podAntiAffinityType"): ("required", "preferred"),
    ("spec", "primaryUpdateMethod"): ("switchover", "restart"),
    ("spec", "primaryUpdateStrategy"): ("unsupervised", "supervised"),
}
_LEASE: Final = ("spec", "primaryLease")
_LEASE_DEFAULTS_S: Final = {"leaseDurationSeconds": 15, "renewDeadlineSeconds": 10, "retryPeriodSeconds": 2}
_RESOURCES: Final = ("spec", "resources")

REJECTED: Final = ReviewRule(
    name="operator-rejects",
    title="CloudNativePG rejects a setting",
    severity="error",
    summary="{key} is {value}, {reason}",
    consequence="CloudNativePG rejects the resource, {result}.",
    correction="{remedy}.",
    usual_words={
        "reason": "which the operator does not allow",
        "remedy": "Use a value that it allows",
        "result": "so the cluster is not created or not changed",
    },
    source="CloudNativePG's internal/webhook/v1/cluster_webhook.go; kubectl apply --dry-run=server",
    example=manifest_example("      number: 3", "      number: 1"),
)


def _rejected(at: FileSetting, reason: str, remedy: str) -> Problem:
    return Problem(at, {"reason": reason, "remedy": remedy})


@REJECTED
@ManifestCheck
def check_synchronous_counts(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report invalid or conflicting numbers of synchronous standbys, such as more than the cluster has."""
    if not isinstance(cluster, CloudNativeCluster):
        return
    values, synchronous = cluster.values, cluster.synchronous
    least, most = (values.integer("spec", key, default=0) for key in ("minSyncReplicas", "maxSyncReplicas"))
    if values.has(*SYNCHRONOUS) and (least or most):
        at = values.at("spec", "maxSyncReplicas" if most else "minSyncReplicas")
        yield _rejected(at, "although spec.postgresql.synchronous is set", "Remove the older setting")
    elif least > most:
        at = values.at("spec", "minSyncReplicas")
        yield _rejected(at, f"but maxSyncReplicas is {most}", "Use spec.postgresql.synchronous instead")
    if values.has(*SYNCHRONOUS) and (not synchronous.at or synchronous.count < 1):
        yield _rejected(synchronous.at, "but must be at least 1", "Set it to 1, or remove the section")
    elif (
        synchronous.count
        and synchronous.count >= (servers := cluster.instances.value) + synchronous.outside > 0
    ):
        yield _rejected(
            synchronous.at, f"but spec.instances is only {servers:g}", "Add instances, or lower it"
        )


@REJECTED
@ManifestCheck
def check_outside_standbys(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report settings that conflict with standbyNamesPre and standbyNamesPost.

    These two settings list standbys outside the cluster, whose state the operator cannot see.
    """
    if not isinstance(cluster, CloudNativeCluster) or not cluster.synchronous.outside:
        return
    synchronous, quorum = cluster.synchronous, (*SYNCHRONOUS, "failoverQuorum")
    names = "standbyNamesPre and standbyNamesPost"
    if not synchronous.insists:
        yield _rejected(
            synchronous.insists_at, f"which allows no {names}", "Remove those, or set it to required"
        )
    if 0 < synchronous.count <= synchronous.outside and cluster.values.switch(*quorum, default=False):
        reason = f"but failoverQuorum needs more than the {plural(synchronous.outside, 'name')} in {names}"
        yield _rejected(synchronous.at, reason, "Raise it, remove those names, or turn failoverQuorum off")


@REJECTED
@ManifestCheck
def check_instance_count(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a cluster with no instances, or with one instance and ``primaryUpdateStrategy: supervised``.

    A supervised update needs a switchover, and therefore a standby.
    """
    if not isinstance(cluster, CloudNativeCluster):
        return
    instances = cluster.instances
    if instances.value < 1:
        remedy = "To stop the cluster, set the annotation cnpg.io/hibernation to on instead"
        yield _rejected(instances.at, "but must be at least 1", remedy)
    elif instances.value == 1:
        strategy = cluster.values.at("spec", "primaryUpdateStrategy")
        if strategy.text == "supervised":
            yield _rejected(
                strategy, "but there is only one instance", "Add a standby, or set it to unsupervised"
            )


@REJECTED
@ManifestCheck
def check_lease(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report ``spec.primaryLease`` timings that leave the primary no time to retry a failed lease renewal."""
    if not isinstance(cluster, CloudNativeCluster) or not cluster.values.has(*_LEASE):
        return
    duration, deadline, retry = (cluster.values.at(*_LEASE, key) for key in _LEASE_DEFAULTS_S)
    duration_s, deadline_s, retry_s = (
        cluster.values.integer(*_LEASE, key, default=default) for key, default in _LEASE_DEFAULTS_S.items()
    )
    if duration_s <= deadline_s:
        reason = f"but the lease ({duration_s} s) must outlast renewDeadlineSeconds ({deadline_s} s)"
        yield _rejected(duration or deadline, reason, "Lengthen the lease, or shorten the deadline")
    if 5 * deadline_s <= 6 * retry_s:
        reason = f"but the deadline ({deadline_s} s) must exceed 1.2 × retryPeriodSeconds ({retry_s} s)"
        yield _rejected(deadline or retry, reason, "Lengthen the deadline, or retry sooner")


@REJECTED
@ManifestCheck
def check_choices(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a value that is not one of the setting's allowed choices. The comparison is case-sensitive."""
    if not isinstance(cluster, CloudNativeCluster):
        return
    for path, choices in _CHOICES.items():
        is_required = path[-1] == "method" and cluster.values.has(*SYNCHRONOUS)
        at = cluster.values.at(*path)
        if (at.text or is_required) and at.text not in choices:
            yield _rejected(at, f"but must be {' or '.join(choices)}", "Use one of these")


@REJECTED
@ManifestCheck
def check_parameters(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report parameters that only the operator may set, and values that break replication or pg_rewind."""
    if not isinstance(cluster, CloudNativeCluster):
        return
    for at in cluster.values.known_below(*cluster.PARAMETERS[0]):
        name = str(at.path[-1])
        if name in _FIXED_PARAMETERS and at.text:
            # Do not show the value, because it may contain a password.
            words = {"value": "set", "reason": "but only the operator may set it"}
            yield Problem(at, {**words, "remedy": _FIXED_PARAMETERS[name]})
        elif name == "wal_log_hints" and as_boolean(at.value) is False and cluster.has_standbys:
            words = {"reason": "although there are standbys", "remedy": "Set it to on"}
            yield Problem(at, words, at.set_to("on"))
        elif name == "wal_level" and at.text == "minimal" and cluster.has_standbys:
            words = {"reason": "although there are standbys", "remedy": "Set it to replica"}
            yield Problem(at, words, at.set_to("replica"))


@REJECTED
@ManifestCheck
def check_wal_size(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a WAL size that does not fit the WAL volume. The webhook checks this only if walStorage is set."""
    if not isinstance(cluster, CloudNativeCluster) or not cluster.values.has("spec", "walStorage"):
        return
    for at in map(cluster.parameter, ("min_wal_size", "max_wal_size")):
        if not at:
            continue
        for volume in cluster.wal_volumes():
            if _bytes_of(at.text) >= volume.value:
                yield _rejected(at, f"but the WAL volume has only {volume.at.text}", "Enlarge the volume")


@REJECTED
@ManifestCheck
def check_wal_range(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a min_wal_size that is not below max_wal_size. The webhook rejects it, although PostgreSQL would not."""
    if not isinstance(cluster, CloudNativeCluster):
        return
    least, most = cluster.parameter("min_wal_size"), cluster.parameter("max_wal_size")
    least_text, most_text = least.text or "80MB", most.text or "1GB"
    if _bytes_of(least_text) >= _bytes_of(most_text) > 0:
        reason = f"but min_wal_size ({least_text}) must be below max_wal_size ({most_text})"
        yield _rejected(least or most, reason, "Raise max_wal_size, or lower min_wal_size")


@REJECTED
@ManifestCheck
def check_shared_buffers(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a shared_buffers above the memory request, unless the pods request huge pages, which may hold it."""
    if not isinstance(cluster, CloudNativeCluster) or not (at := cluster.parameter("shared_buffers")):
        return
    values, memory = cluster.values, (*_RESOURCES, "requests", "memory")
    if not 0 < (values.size_bytes(*memory) or 0) < _bytes_of(at.text):
        return
    if "hugepages-" not in values.at(*_RESOURCES).text:
        unit = "which the operator reads as megabytes, " if at.text.isdigit() else ""
        reason = f"{unit}but the pods request only {values.at(*memory).text} of memory"
        yield _rejected(at, reason, "State a smaller size with its unit, or request more memory")


def _bytes_of(size: str) -> float:
    """Return a size in bytes, or 0 if it is invalid. Like the webhook, read a number without a unit as megabytes."""
    return (as_number(size, "MB", is_integer=False) or 0) * (1 << 20)


@REJECTED
@ManifestCheck
def check_one_archiver(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a WAL archiver plugin alongside barmanObjectStore, as after an incomplete migration to the plugin."""
    if isinstance(cluster, CloudNativeCluster) and cluster.values.has(*OBJECT_STORE):
        for plugin in cluster.plugins:
            if cluster.values.switch(*plugin, "isWALArchiver", default=False):
                at = cluster.values.at(*plugin, "isWALArchiver")
                yield _rejected(at, "although spec.backup.barmanObjectStore is set", "Remove that section")
