"""Rules for backups, and for the archive of WAL."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.discovery.file_names import environments_in
from outlast._internal.deployment.formats.schedules import ANY_VALUE, schedule_error
from outlast._internal.deployment.operators.cloudnative import CLUSTER_NAME, OBJECT_STORE, CloudNativeCluster
from outlast._internal.deployment.operators.cluster import OperatedCluster
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.kubernetes.checks import USUAL_WORDS, ManifestCheck, manifest_example
from outlast._internal.review.rules.kubernetes.webhook import REJECTED

_SIX_FIELDS: Final = (
    "Write six fields: second, minute, hour, day, month, and day of the week from 0 for Sunday to 6"
)


def _backup_example(bad: str, good: str) -> RuleExample:
    return RuleExample(cluster="cloudnative", files="backup.yaml", bad=bad, good=good)


@ReviewRule(
    name="no-backup",
    title="An operator takes no backups of a cluster",
    severity="warning",
    summary="{problem}",
    consequence="Standbys repeat a mistaken DELETE, and go when the cluster's resource is deleted.",
    correction="{backup}.",
    cost="Backups need storage, and WAL piles up while archiving fails.",
    usual_words={**USUAL_WORDS, "problem": "No backup is configured"},
    source="Each operator's manual on backups",
    example=manifest_example(
        "  # no backup", "  backup:\n    barmanObjectStore: {destinationPath: 's3://backups/'}"
    ),
    is_trade_off=True,
)
@ManifestCheck
def check_backup(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a cluster whose manifests configure no backups. It is only a warning: another tool may take them.

    A replica cluster is skipped, because it relies on the backups of its source.
    """
    if (at := cluster.missing_backup) is None or cluster.is_replica:
        return
    if at.value is False:
        words = {"problem": f"{at.key} is off, so no backup is taken"}
        yield Problem(at, {**words, "backup": "Set it to true, and give a repository schedules"})
    else:
        yield Problem(at)


NOT_ARCHIVED: Final = ReviewRule(
    name="wal-not-archived",
    title="Backups are configured, but no WAL is archived",
    severity="warning",
    summary="{key} is {value}, {reason}",
    consequence="Without archived WAL, a base backup in an object store cannot be restored.",
    correction="{remedy}.",
    usual_words={"reason": "although backups need the archive", "remedy": "Remove the setting"},
    source="CloudNativePG's pkg/postgres/configuration.go, and the Barman Cloud plugin's manual; Spilo's "
    "configure_spilo.py",
    example=manifest_example(
        "  name: shop\n  annotations: {cnpg.io/skipWalArchiving: enabled}", "  name: shop"
    ),
)


@NOT_ARCHIVED
@ManifestCheck
def check_archiving(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report that WAL archiving is disabled. A replica cluster is skipped, because it relies on its source."""
    if (at := cluster.disabled_archiving) is not None and not cluster.is_replica:
        yield Problem(at)


@NOT_ARCHIVED
@ManifestCheck
def check_store(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a reference to an ObjectStore that none of the reviewed files defines.

    It is only a warning, because the ObjectStore may be deployed from other files.
    """
    if isinstance(cluster, CloudNativeCluster) and (at := cluster.missing_store) is not None:
        words = {"reason": "but no ObjectStore in these files has that name"}
        yield Problem(at, {**words, "remedy": "Correct the name, or add that ObjectStore"})


NO_BASE_BACKUP: Final = ReviewRule(
    name="no-base-backup",
    title="WAL is archived, but no base backup is scheduled",
    severity="warning",
    summary="{key} {state} nothing in these files schedules a base backup",
    consequence="A restore needs a base backup and all WAL since then, and old WAL expires only with a newer backup.",
    correction="{schedule}.",
    usual_words={**USUAL_WORDS, "state": "archives WAL, but"},
    source='CloudNativePG\'s manual, "Backup"; Crunchy\'s manual, "Backup Management"',
    example=_backup_example("  cluster: {name: shop-old}", "  cluster: {name: shop}"),
)


@NO_BASE_BACKUP
@ManifestCheck
def check_schedule(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a WAL archive without scheduled base backups.

    A replica cluster is skipped, because it relies on the backups of its source.
    """
    if (at := cluster.unscheduled_archive) is None or cluster.is_replica:
        return
    words = {}
    if isinstance(cluster, CloudNativeCluster) and (stray := cluster.stray_backup):
        name = stray.at(*CLUSTER_NAME)
        words["schedule"] = (
            f"The ScheduledBackup in {name.file}:{name.line} names the cluster {name.text}, which is not in these "
            "files. Correct that name, or add a ScheduledBackup"
        )
    yield Problem(at, words)


@NO_BASE_BACKUP
@ManifestCheck
def check_suspended(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a cluster whose ScheduledBackups are all suspended."""
    if (
        isinstance(cluster, CloudNativeCluster)
        and (at := cluster.suspended_backup)
        and not cluster.is_replica
    ):
        yield Problem(at, {"state": "is on, so", "schedule": "Set it to false"})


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
    """Report a ScheduledBackup that uses a backup method for which the cluster has no configuration.

    This happens, for example, if the cluster was migrated to the Barman Cloud plugin but its ScheduledBackup was
    not.
    """
    if not isinstance(cluster, CloudNativeCluster):
        return
    sections = {
        "": OBJECT_STORE,
        OBJECT_STORE[-1]: OBJECT_STORE,
        "volumeSnapshot": ("spec", "backup", "volumeSnapshot"),
    }
    for backup in cluster.scheduled_backups:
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
    consequence="{effect}.",
    correction="{remedy}.",
    usual_words={
        "effect": "Each field means another unit than in a crontab, so a daily backup runs every hour",
        "remedy": "Put a 0 for the seconds in front",
    },
    source='CloudNativePG\'s manual, "Backup", "Cron Schedule"; its webhook warns too',
    example=_backup_example('  schedule: "0 2 * * *"', '  schedule: "0 0 2 * * *"'),
)
@ManifestCheck
def check_schedule_fields(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a backup schedule that has five fields, like a crontab entry.

    The operator accepts it, because the weekday is optional. But it reads the first field as seconds, so every
    field has a different meaning than in a crontab.
    """
    if not isinstance(cluster, CloudNativeCluster):
        return
    for backup in cluster.scheduled_backups:
        schedule = backup.at("spec", "schedule")
        fields = schedule.text.split()
        if len(fields) == 5 and not schedule_error(schedule.text):
            yield Problem(schedule, {"effect": _effect_of(fields), "remedy": _remedy_for(fields)})


@REJECTED
@ManifestCheck
def check_schedule_syntax(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a schedule that the operator cannot parse.

    The operator expects an extra first field for the seconds, so it reads a crontab's weekday as the month.
    A crontab's Sunday (0) thus becomes the invalid month 0.
    """
    if not isinstance(cluster, CloudNativeCluster):
        return
    for backup in cluster.scheduled_backups:
        schedule = backup.at("spec", "schedule")
        if schedule and (error := schedule_error(schedule.text)):
            words = {"reason": f"but {error}", "remedy": _remedy_for(schedule.text.split())}
            yield Problem(schedule, {**words, "result": "so it takes no backups on this schedule"})


def _effect_of(fields: list[str]) -> str:
    _, minute, hour, day, month = fields
    reading = f"It is read as minute {minute}, hour {hour}, day {day} and month {month}"
    if month not in ANY_VALUE:
        return f"{reading}, so no backup runs in the other months"
    return f"{reading}, so backups run every hour or more often" if {hour, day} <= {*ANY_VALUE} else reading


def _remedy_for(fields: list[str]) -> str:
    with_seconds = " ".join(["0", *fields])
    if len(fields) == 5 and not schedule_error(with_seconds):
        return f'If it is meant as in a crontab, write "{with_seconds}"'
    return _SIX_FIELDS


@ReviewRule(
    name="restore-into-archive",
    title="A cluster restores from the archive to which it writes",
    severity="warning",
    summary="{key} is {value}, so the cluster archives to the place from which spec.bootstrap.recovery restores",
    consequence='A running cluster is not affected. When it is created again, the restore stops with "Expected '
    'empty archive".',
    correction="Archive under a new serverName for each restore.",
    cost="The new archive needs its own base backup, and the old one no longer expires.",
    source='CloudNativePG\'s manual, "Recovery"; pkg/management/postgres/restore.go, checkBackupDestination',
    example=manifest_example(
        "  bootstrap: {recovery: {source: shop}}\n"
        "  externalClusters: [{name: shop, barmanObjectStore: {destinationPath: 's3://backups/'}}]",
        "  bootstrap: {recovery: {source: shop-v1}}\n"
        "  externalClusters: [{name: shop-v1, barmanObjectStore: {destinationPath: 's3://backups/'}}]",
    ),
)
@ManifestCheck
def check_restore_source(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a cluster that archives to the location from which it restores.

    A cluster with cnpg.io/skipEmptyWalArchiveCheck is not reported, because it does so on purpose.
    """
    if not isinstance(cluster, CloudNativeCluster):
        return
    if (at := cluster.restored_archive) is not None and not cluster.is_replica:
        yield Problem(at)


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
    """Report two clusters that write to the same archive.

    The problem is reported as certain only if one file or one kustomization deploys both clusters.
    """
    for archive in cluster.archives:
        others = [other for other in cluster.archiving_to[archive.place] if type(other) is type(cluster)]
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
    """Return whether two Cluster resources may run at the same time.

    Resources with the same namespace and name are versions of one cluster, unless their environments differ.
    """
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
