"""Rules for WAL that fills its volume."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.conf_units import as_number
from outlast._internal.deployment.operators.cluster import OperatedCluster
from outlast._internal.review.rule import Problem, ReviewRule
from outlast._internal.review.rules.deployment.shared import SLOTS_UNLIMITED
from outlast._internal.review.rules.kubernetes.checks import ManifestCheck, manifest_example

_WAL_LIMITS: Final = ("max_wal_size", "wal_keep_size", "max_slot_wal_keep_size")
_USUAL_WAL_BYTES: Final = 1 << 30
_FULL_VOLUME: Final = "PostgreSQL stops when the volume is full, and the standbys' volumes are no larger."
_WAL_SOURCE: Final = 'PostgreSQL manual, "WAL Configuration"'


@ReviewRule(
    name="wal-exceeds-volume",
    title="PostgreSQL may keep more WAL than its volume holds",
    severity="warning",
    summary="{key} is {value}, but the volume for WAL has only {size}",
    consequence=_FULL_VOLUME,
    correction="Enlarge the volume, or lower the parameter.",
    cost="A lower value means more checkpoints, or less time for a standby to come back.",
    source=_WAL_SOURCE,
    example=manifest_example("      max_slot_wal_keep_size: 50GB", "      max_slot_wal_keep_size: 10GB"),
)
@ManifestCheck
def check_wal_limits(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a WAL size limit that is at least the volume's size, unless another rule reports the same setting."""
    for at in filter(None, map(cluster.parameter, _WAL_LIMITS)):
        limit_bytes = (as_number(at.text, "MB") or 0) * (1 << 20)
        for volume in cluster.wal_volumes():
            if limit_bytes >= volume.value:
                yield Problem(at, {"size": volume.at.text}, unless_reported=[at])


@ReviewRule(
    name="small-wal-volume",
    title="A volume is no larger than the WAL that PostgreSQL keeps by default",
    severity="warning",
    summary="{key} is {value}, which WAL alone can fill",
    consequence=f"max_wal_size is 1GB by default. {_FULL_VOLUME}",
    correction="Enlarge the volume.",
    source=_WAL_SOURCE,
    example=manifest_example("    size: 1Gi", "    size: 50Gi"),
    is_trade_off=True,
)
@ManifestCheck
def check_wal_volume(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a WAL volume of at most 1 GiB if max_wal_size is not set.

    max_wal_size defaults to 1 GiB, so WAL alone can fill such a volume. Many example manifests use 1 GiB volumes.
    """
    for volume in cluster.wal_volumes():
        if volume.value <= _USUAL_WAL_BYTES and not cluster.parameter("max_wal_size"):
            yield Problem(volume.at)


@SLOTS_UNLIMITED
@ManifestCheck
def check_slot_limit(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report replication slots without max_slot_wal_keep_size, which no operator sets by default."""
    limit = cluster.parameter("max_slot_wal_keep_size")
    if not limit and cluster.uses_slots and cluster.has_standbys:
        yield Problem(limit)
