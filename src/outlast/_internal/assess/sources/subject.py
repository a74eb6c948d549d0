"""Reads the arguments of ``outlast assess`` as one cluster."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from outlast._internal.assess.sources.attached_argument import attached_by
from outlast._internal.base.config.imported import require_own_manager
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.config.importers.importer import Importer
from outlast._internal.base.config.loader import PRESETS, load_cluster
from outlast._internal.base.config.snapshot import FileSnapshot
from outlast._internal.base.errors import ConfigError
from outlast._internal.places.as_written.reading.arguments import is_described
from outlast._internal.postgres.editing.changes import UserFiles
from outlast._internal.postgres.editing.cluster_file import ClusterFileEditor
from outlast._internal.translate.assessed_cluster import AssessedCluster, translated_cluster
from outlast._internal.translate.evidence import ImportOptions
from outlast._internal.translate.options import check_settings_agree
from outlast._internal.translate.other_files import expanded


async def read_subject(
    sources: Sequence[str],
    *,
    settings: Sequence[str] = (),
    system: str | None = None,
    nodes: int | None = None,
    cluster: str | None = None,
    format_: str | None = None,
) -> AssessedCluster:
    """Return the cluster to assess, from a preset, a cluster file, the user's own files or an attached cluster.

    An attached cluster is only read. Files that are passed with it supply the settings that it does not expose.

    Args:
        sources: The command-line arguments.
        settings: ``KEY=VALUE`` overrides of the cluster, which include ``--profile`` and ``--bin``.
        system: The value of ``--system``, as for ``outlast import``.
        nodes: The value of ``--nodes``.
        cluster: The value of ``--cluster``.
        format_: The value of ``--format``.

    Raises:
        ConfigError: A source or an option is invalid, or the cluster's manager is unknown.
        ClusterError: An attached cluster does not answer.
    """
    if not sources:
        raise ConfigError(
            "no cluster was specified", hint="specify configuration files, a preset or an attached cluster"
        )
    options = ImportOptions(system, nodes, cluster, tuple(settings))
    attached = {source: found for source in sources if (found := attached_by(source))}
    if len(attached) > 1:
        raise ConfigError(
            f"{' and '.join(attached)} are both attached clusters", hint="assess one cluster at a time"
        )
    others = [source for source in sources if source not in attached]
    if format_ and not others:
        raise ConfigError("applies only to files, not to an attached cluster", key="--format", hint="omit it")
    if not attached:
        return subject_in_files(sources, options, format_)
    # Imported here, because it loads psycopg.
    from outlast._internal.places.attached.local_copy import live_readers

    ((name, found),) = attached.items()
    subject = subject_in_files(others, options, format_, await live_readers(found, name))
    warnings = subject.warnings
    if name in PRESETS:
        warnings = (f"using the attached cluster {name}, not the preset with the same name", *warnings)
    return replace(subject, warnings=warnings, sources=tuple(sources))


def subject_in_files(
    sources: Sequence[str],
    options: ImportOptions,
    format_: str | None,
    live: Sequence[tuple[Importer, Source]] = (),
) -> AssessedCluster:
    """Return the cluster of a preset or a cluster file, or else translate the files. Raises ConfigError.

    `live` holds what was read from an attached cluster.
    """
    if len(sources) == 1 and not live and format_ is None and is_described(sources[0]):
        return _described(sources[0], options)
    for source in sources:
        if source in PRESETS:
            raise ConfigError(
                f"the preset {source} cannot be combined with other sources",
                hint="specify only the preset, and change its settings with --set",
            )
    _, warnings = expanded(sources)
    subject = translated_cluster(sources, live, format_, options)
    return replace(subject, warnings=(*warnings, *subject.warnings))


def _described(source: str, options: ImportOptions) -> AssessedCluster:
    check_settings_agree(options)
    stated = [
        f"{key}={value}" for key, value in (("system", options.system), ("nodes", options.nodes)) if value
    ]
    overrides, snapshot = (*stated, *options.settings), FileSnapshot()
    with snapshot.active():
        spec = load_cluster(source, overrides)
    require_own_manager(spec)
    if options.cluster not in (None, spec.name):
        raise ConfigError(
            f"this source describes a different cluster, {spec.name}", file=source, hint="omit --cluster"
        )
    files = UserFiles(
        spec=spec,
        snapshot=snapshot,
        read=lambda kept: load_cluster(source, kept),
        overrides=overrides,
        editors=[(ClusterFileEditor(), [source])]
        if source not in PRESETS and snapshot.content(source)
        else [],
        is_described=True,
    )
    return AssessedCluster(spec, (), (source,), files.changes)
