"""Reads the arguments of ``outlast assess`` as one cluster."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from outlast.config.cluster import ClusterSpec
from outlast.config.document import read_document
from outlast.config.loader import PRESETS, load_cluster
from outlast.errors import ConfigError
from outlast.history.assessment import ConfigChange
from outlast.plugins.postgres.importers.cluster_file import checked
from outlast.plugins.postgres.importers.evidence import Basis, ImportOptions
from outlast.plugins.postgres.importers.importing import import_files
from outlast.plugins.postgres.importers.this_machine import ThisMachine


@dataclass(frozen=True, slots=True)
class Subject:
    """The cluster to assess.

    Attributes:
        spec: The cluster that labs run.
        warnings: How that may differ from the user's cluster.
        sources: The arguments that describe it.
        changes: Returns how to apply settings, as ``--set`` takes them, to the user's cluster. It writes nothing.
    """

    spec: ClusterSpec
    warnings: tuple[str, ...]
    sources: tuple[str, ...]
    changes: Callable[[Mapping[str, object]], tuple[ConfigChange, ...]]


async def read_subject(
    sources: Sequence[str],
    *,
    settings: Sequence[str] = (),
    system: str | None = None,
    nodes: int | None = None,
    cluster: str | None = None,
    format_: str | None = None,
) -> Subject:
    """Return the cluster that a preset, a cluster file or the user's own files describe.

    Args:
        sources: The arguments.
        settings: ``KEY=VALUE`` overrides of the cluster, which include ``--profile`` and ``--bin``.
        system: As in ``outlast import``, like nodes, cluster and format_.

    Raises:
        ConfigError: A source or an option is invalid.
    """
    if len(sources) == 1 and format_ is None and _is_own(sources[0]):
        stated = [f"{key}={value}" for key, value in (("system", system), ("nodes", nodes)) if value]
        return Subject(load_cluster(sources[0], [*stated, *settings]), (), tuple(sources), _as_options)
    options = ImportOptions(system, nodes, cluster, tuple(settings))
    imported = checked(import_files(sources, ThisMachine(), format_=format_, options=options), sources)
    facts = [
        f"{f.name}: {f.value} [{f.source}]" for f in imported.facts if f.evidence.basis is not Basis.READ
    ]
    return Subject(imported.spec, (*facts, *map(str, imported.warnings)), tuple(sources), _as_options)


def _is_own(source: str) -> bool:
    if source in PRESETS or not Path(source).exists():
        return True
    try:
        return all(map(ClusterSpec.has_setting, read_document(Path(source)).data))
    except ConfigError:
        return False


def _as_options(settings: Mapping[str, object]) -> tuple[ConfigChange, ...]:
    words = [word for key, value in settings.items() for word in ("--set", f"{key}={json.dumps(value)}")]
    return (ConfigChange("", "", (shlex.join(words),)),)
