"""Finds the values of a Helm chart, so that they can be imported.

The values may be in a file of their own, in a section of a parent chart's values, or in a Flux or Argo CD object.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.document import Document
from outlast._internal.base.config.importers.base import At, Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.values import switch
from outlast._internal.translate.draft import Draft, cluster_name
from outlast._internal.translate.harmless import KUBERNETES_HARMLESS
from outlast._internal.translate.kubernetes import KUBERNETES_ONLY, Resource, lookup, subdocument
from outlast._internal.translate.walk import Walk

Values = Mapping[str, JsonValue]
CHART_DEFAULT: Final = "the chart's default"

_KEY: Final = re.compile(r"""^[^#\n]*(:\s|["']:)""", re.MULTILINE)
_EMBEDDED: Final = (
    (("spec", "values"), ("spec", "chart", "spec", "chart")),
    (("spec", "source", "helm", "valuesObject"), ("spec", "source", "chart")),
)
"""The paths of (the values, the chart's name) in Flux's HelmRelease and in Argo CD's Application."""


@dataclass(frozen=True, slots=True)
class Release:
    """The values of one installation of a chart.

    Attributes:
        name: The name of the release, or the chart's key in a parent chart's values, or "" for a plain values file.
        values: The chart's own values.
        unseen: The location of a key that refers to values outside the file, such as Flux's ``valuesFrom``, or None.
            The importer does not read those values.
    """

    name: str
    values: Document
    unseen: At | None = None


@dataclass(frozen=True, slots=True)
class ChartImporter:
    """An importer for the values of one Helm chart.

    Attributes:
        name: The importer's name for ``--format``.
        rank: The importer's position in the order in which importers run; lower runs first.
        matches: Takes the values and a name, and returns whether the values are for this chart. The name is the
            chart's name, its key in a parent chart's values, or "" if unknown.
        take: Imports the values. It receives a ``Walk``, which reads the values and records the imported settings,
            and the cluster's name (or "").
        prepare: Rewrites the values as the chart or its operator would. It is called before the values are
            imported.
    """

    name: str
    rank: int
    matches: Callable[[Values, str], bool]
    take: Callable[[Walk, str], None]
    prepare: Callable[[Resource, Draft], Document] = lambda resource, _: resource.document

    def fits(self, source: Source) -> bool:
        """Return whether the file contains values for this chart."""
        if not _KEY.search(source.text):  # a quick test first, because parsing a long non-YAML file is slow
            return False
        try:
            return any(True for _ in self._releases(source))
        except ConfigError:
            return False

    def read(self, source: Source, draft: Draft) -> None:
        """Import one release from the file.

        If no release is recognised, the user must have chosen this importer with ``--format``. The whole file is
        then treated as the chart's values.
        """
        found = [*self._releases(source)] or [Release("", source.yaml())]
        by_name = {
            release.name
            if [chart.name for chart in found].count(release.name) == 1
            else f"{release.name}#{n}": release
            for n, release in enumerate(found, start=1)
        }
        places = {name: At(source.file, chart.values.place(()).line, "") for name, chart in by_name.items()}
        release = by_name[draft.select(places)]
        walk = Walk(self.prepare(Resource(release.values, source.file), draft), draft, source.file)
        name = cluster_name(walk.text("fullnameOverride")) or cluster_name(release.name)
        if name:
            draft.take(walk.at("fullnameOverride"), ("name",), name)
        if release.unseen is not None:
            draft.warn(release.unseen, "these values were not read, and may change the cluster")
        self.take(walk, name)
        walk.rest(KUBERNETES_ONLY, harmless=KUBERNETES_HARMLESS)

    def _releases(self, source: Source) -> Iterator[Release]:
        for part in source.documents():
            document = part.yaml()
            if "apiVersion" not in document.data or "kind" not in document.data:
                yield from self._within(Release("", document), "")
            for path, chart in _EMBEDDED:
                if isinstance(values := lookup(document.data, *path), dict):
                    name = str(lookup(document.data, "metadata", "name") or "")
                    release = Release(
                        name, subdocument(document, path, values), _unseen(document, source.file)
                    )
                    yield from self._within(release, str(lookup(document.data, *chart)))

    def _within(self, release: Release, chart: str) -> list[Release]:
        """Return the releases of this chart that ``release.values`` contains.

        The values may belong to a parent chart that has this chart as a dependency. In that case, each enabled
        section for this chart is one release. Otherwise ``release`` itself is returned, if its values are for this
        chart.
        """
        document = release.values
        sections = {
            key: values
            for key, values in document.data.items()
            if key != "global" and isinstance(values, dict) and self.matches(values, key)
        }
        if not sections:
            return [release] if self.matches(document.data, chart) else []
        shared = {"global": document.data["global"]} if "global" in document.data else {}
        return [
            replace(release, name=key, values=subdocument(document, (key,), {**values, **shared}))
            for key, values in sections.items()
            if switch(values.get("enabled")) is not False
        ]


def _unseen(document: Document, file: str) -> At | None:
    for path in (
        ("spec", "valuesFrom"),
        ("spec", "source", "helm", "valueFiles"),
        ("spec", "source", "helm", "parameters"),
    ):
        if lookup(document.data, *path):
            return At(file, document.place(path).line, ".".join(path))
    return None


def keys_of(values: object, *path: str) -> set[str]:
    """Return the keys of the mapping at ``path``, or an empty set if there is no mapping there."""
    found = lookup(values, *path)
    return set(found) if isinstance(found, Mapping) else set()
