"""Rules for WAL that fills its volume, and for backups."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast.plugins._deployment._rules.shared import SLOTS_UNLIMITED
from outlast.plugins._deployment.discovery.file_names import environments_in
from outlast.plugins._deployment.formats.conf_units import as_number
from outlast.plugins._deployment.operators.cloudnative import OBJECT_STORE, CloudNativeCluster
from outlast.plugins._deployment.operators.cluster import OperatedCluster
from outlast.plugins._deployment.review.rule import Problem, ReviewRule, RuleExample
from outlast.plugins.kubernetes._rules.checks import USUAL_WORDS, ManifestCheck, manifest_example

_WAL_LIMITS: Final = ("max_wal_size", "wal_keep_size", "max_slot_wal_keep_size")
_USUAL_WAL_BYTES: Final = 1 << 30
_FULL_VOLUME: Final = "PostgreSQL stops when the volume is full, and the standbys' volumes are no larger."
_WAL_SOURCE: Final = 'PostgreSQL manual, "WAL Configuration"'


def _backup_example(bad: str, good: str) -> RuleExample:
    return RuleExample(cluster="cloudnative", files="backup.yaml", bad=bad, good=good)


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
    """The rule operator-rejects may report the same line."""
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
    """Many examples have this size."""
    for volume in cluster.wal_volumes():
        if volume.value <= _USUAL_WAL_BYTES and not cluster.parameter("max_wal_size"):
            yield Problem(volume.at)


@SLOTS_UNLIMITED
@ManifestCheck
def check_slot_limit(cluster: OperatedCluster) -> Iterator[Problem]:
    """No operator sets a limit."""
    limit = cluster.parameter("max_slot_wal_keep_size")
    if not limit and cluster.uses_slots and cluster.has_standbys:
        yield Problem(limit)


@ReviewRule(
    name="no-backup",
    title="An operator takes no backups of a cluster",
    severity="warning",
    summary="No backup is configured",
    consequence="Standbys repeat a mistaken DELETE, and go when the cluster's resource is deleted.",
    correction="{backup}.",
    cost="Backups need storage, and WAL piles up while archiving fails.",
    usual_words=USUAL_WORDS,
    source="Each operator's manual on backups",
    example=manifest_example(
        "  # no backup", "  backup:\n    barmanObjectStore: {destinationPath: 's3://backups/'}"
    ),
    is_trade_off=True,
)
@ManifestCheck
def check_backup(cluster: OperatedCluster) -> Iterator[Problem]:
    """Another tool may take them. A replica relies on its source."""
    if (at := cluster.missing_backup) is not None and not cluster.is_replica:
        yield Problem(at)


@ReviewRule(
    name="no-base-backup",
    title="WAL is archived, but no base backup is scheduled",
    severity="warning",
    summary="{key} archives WAL, but nothing in these files schedules a base backup",
    consequence="A restore needs a base backup and all WAL since then, and old WAL expires only with a newer backup.",
    correction="{schedule}.",
    usual_words=USUAL_WORDS,
    source='CloudNativePG\'s manual, "Backup"; Crunchy\'s manual, "Backup Management"',
    example=_backup_example("  cluster: {name: shop-old}", "  cluster: {name: shop}"),
)
@ManifestCheck
def check_schedule(cluster: OperatedCluster) -> Iterator[Problem]:
    """A replica relies on its source."""
    if (at := cluster.unscheduled_archive) is not None and not cluster.is_replica:
        yield Problem(at)


@ReviewRule(
    name="backup-method",
    title="A ScheduledBackup uses a method that its cluster lacks",
    severity="warning",
    summary="{key} is {value}, but the cluster has no {section}",
    consequence="Every scheduled backup fails. The default method is barmanObjectStore.",
    correction="Use the method that the cluster has, such as plugin with a pluginConfiguration.",
    source="CloudNativePG's internal/controller/backup_controller.go",
    example=_backup_example("  method: volumeSnapshot", "  method: barmanObjectStore"),
)
@ManifestCheck
def check_backup_method(cluster: OperatedCluster) -> Iterator[Problem]:
    """This is left over from a move to the plugin."""
    sections = {
        "": OBJECT_STORE,
        OBJECT_STORE[-1]: OBJECT_STORE,
        "volumeSnapshot": ("spec", "backup", "volumeSnapshot"),
    }
    for backup in cluster.scheduled_backups if isinstance(cluster, CloudNativeCluster) else ():
        method = backup.at("spec", "method")
        section = sections.get(method.text)
        if (
            section
            and not cluster.values.has(*section)
            and not backup.switch("spec", "suspend", default=False)
        ):
            yield Problem(method, {"section": ".".join(section)})


@ReviewRule(
    name="backup-schedule",
    title="A ScheduledBackup has the five fields of a crontab",
    severity="warning",
    summary="{key} is {value}, but its first field is the second, not the minute",
    consequence="Backups run far more often than in a crontab: a daily one runs every hour.",
    correction="Put a 0 for the seconds in front.",
    source='CloudNativePG\'s manual, "Backup", "Cron Schedule"; its webhook warns too',
    example=_backup_example('  schedule: "0 2 * * *"', '  schedule: "0 0 2 * * *"'),
)
@ManifestCheck
def check_schedule_fields(cluster: OperatedCluster) -> Iterator[Problem]:
    """The day of the week is the field that may be left out."""
    for backup in cluster.scheduled_backups if isinstance(cluster, CloudNativeCluster) else ():
        schedule = backup.at("spec", "schedule")
        if len(schedule.text.split()) == 5:
            yield Problem(schedule)


@ReviewRule(
    name="archive-shared",
    title="Two clusters archive to one place",
    severity="error",
    summary="{key} is {value}, so this cluster archives to the same place as the one in {other}",
    consequence="If both run, one cannot archive and fills its volume, or they overwrite each other's WAL.",
    correction="{archive}.",
    cost="The cluster that moves needs a new base backup.",
    usual_words=USUAL_WORDS,
    source='CloudNativePG\'s manual, "Recovery": "Expected empty archive"; pgBackRest checks a stanza\'s system ID',
    example=RuleExample(
        cluster="cloudnative pair",
        files="clusters.yaml",
        bad="serverName: shop",
        good="serverName: billing",
    ),
)
@ManifestCheck
def check_own_archive(cluster: OperatedCluster) -> Iterator[Problem]:
    """It is an error only if one file or one kustomization deploys both."""
    others = [other for other in cluster.others if type(other) is type(cluster)]
    for archive in cluster.archives:
        sharing = [
            (other, theirs)
            for other in others
            for theirs in other.archives
            if theirs.place == archive.place and _may_both_run(cluster, other)
        ]
        if not sharing:
            continue
        other, theirs = max(sharing, key=lambda pair: _are_deployed_together(cluster, pair[0]))
        archive.require_known()
        theirs.require_known()
        is_certain = archive.is_certain and theirs.is_certain and _are_deployed_together(cluster, other)
        place = other.values.place()
        yield Problem(archive.at, {"other": f"{place.file}:{place.line}"}, is_certain=is_certain)


def _identity(cluster: OperatedCluster) -> tuple[str, str]:
    return cluster.values.resource.namespace, cluster.values.resource.name


def _may_both_run(first: OperatedCluster, second: OperatedCluster) -> bool:
    """Two resources of one name are versions of one cluster, unless they are for different environments."""
    both = (first.values, second.values)
    if any(values.is_left_out or values.is_fragment for values in both):
        return False
    if _identity(first) != _identity(second):
        return True
    environments = {environments_in([values.resource.file]) for values in both}
    have_own_overlays = all(values.overlays for values in both) and both[0].overlays != both[1].overlays
    return have_own_overlays or (len(environments) > 1 and all(environments))


def _are_deployed_together(first: OperatedCluster, second: OperatedCluster) -> bool:
    is_one_file = first.values.resource.file == second.values.resource.file
    is_together = is_one_file or not first.values.overlays.isdisjoint(second.values.overlays)
    return is_together and _identity(first) != _identity(second)
