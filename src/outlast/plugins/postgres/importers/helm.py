"""Finds a Helm chart's values: in a file of their own, in a parent chart's, or in a Flux or Argo CD object."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Final

from pydantic import JsonValue

from outlast.config.document import Document
from outlast.config.importers.base import At, Source
from outlast.errors import ConfigError
from outlast.plugins.postgres.importers._harmless import KUBERNETES_HARMLESS
from outlast.plugins.postgres.importers.draft import Draft, cluster_name
from outlast.plugins.postgres.importers.kubernetes import KUBERNETES_ONLY, Resource, lookup, subdocument
from outlast.plugins.postgres.importers.walk import Walk, switch

Values = Mapping[str, JsonValue]
CHART_DEFAULT: Final = "the chart's default"

_KEY: Final = re.compile(r"""^[^#\n]*(:\s|["']:)""", re.MULTILINE)
_EMBEDDED: Final = (
    (("spec", "values"), ("spec", "chart", "spec", "chart")),
    (("spec", "source", "helm", "valuesObject"), ("spec", "source", "chart")),
)
"""Where Flux's HelmRelease and Argo CD's Application have the values, and the chart's name."""


@dataclass(frozen=True, slots=True)
class Release:
    """The values of one installation of a chart.

    Attributes:
        name: The release's or the section's name, "" for a whole file.
        values: The chart's own values.
        unseen: Where further values come from that are not in the file, if anywhere.
    """

    name: str
    values: Document
    unseen: At | None = None


@dataclass(frozen=True, slots=True)
class ChartImporter:
    """Reads the values of one chart.

    Attributes:
        name: Its name for ``--format``.
        rank: As any importer's.
        matches: Returns whether values are this chart's. It also gets the chart's or the section's name, or "".
        take: Puts the values into a draft. It also gets the cluster's name, or "".
        prepare: Rewrites the values first, as the chart or its operator does.
    """

    name: str
    rank: int
    matches: Callable[[Values, str], bool]
    take: Callable[[Walk, str], None]
    prepare: Callable[[Resource, Draft], Document] = lambda resource, _: resource.document

    def fits(self, source: Source) -> bool:
        """It has this chart's values."""
        if not _KEY.search(source.text):  # parsing a long file of another format as YAML is slow
            return False
        try:
            return any(True for _ in self._releases(source))
        except ConfigError:
            return False

    def read(self, source: Source, draft: Draft) -> None:
        """Take one release. A file that has none is read whole, since ``--format`` named the chart."""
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
        """Return the sections that are this chart as an enabled dependency, or else the release if it is this chart."""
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
    """Return the keys of the mapping at a path; none if there is no mapping."""
    found = lookup(values, *path)
    return set(found) if isinstance(found, Mapping) else set()
