"""Reads the user's Kubernetes manifests, and finds and edits the CloudNativePG Cluster to assess."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.config.formats.base import Path as KeyPath
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.manifests import (
    MANIFEST_BYTES_MAX,
    ManifestResource,
    resources_in,
    with_resource_values,
)
from outlast._internal.deployment.stack.patches import relative_name
from outlast._internal.postgres.editing.diff import unified_diff
from outlast._internal.results.history.assessment import ConfigChange

GROUP: Final = "postgresql.cnpg.io"
STANDARD_INPUT: Final = "-"
_RENDER: Final = "helm template . or kubectl kustomize ., piped to outlast assess - --kubernetes CONTEXT"
_ONLY_REVIEWED: Final = ("acid.zalan.do", "postgres-operator.crunchydata.com", "pgv2.percona.com")


@dataclass(frozen=True)
class UserManifest:
    """The user's manifest files.

    Attributes:
        chosen: The Cluster to assess, as NAME or NAMESPACE/NAME. None means that the files must define only one.
    """

    sources: Sequence[Source]
    chosen: str | None = None

    @classmethod
    def read(cls, files: Sequence[str], chosen: str | None) -> UserManifest:
        """Read the files. Raises ConfigError."""
        return cls([_read(file) for file in dict.fromkeys(files)], chosen)

    @cached_property
    def resources(self) -> list[ManifestResource]:
        """All resources in the files. Raises ConfigError."""
        try:
            return [resource for source in self.sources for resource in resources_in(source)]
        except ConfigError as error:
            if not any("{{" in source.text for source in self.sources if source.file == error.file):
                raise
            hint = f"if it is a template, render it first: {_RENDER}"
            raise ConfigError(error.reason, file=error.file, line=error.line, hint=hint) from None

    @cached_property
    def cluster(self) -> ManifestResource:
        """The Cluster to assess. Raises ConfigError unless exactly one Cluster matches ``chosen``."""
        clusters = [found for found in self.resources if (found.group, found.kind) == (GROUP, "Cluster")]
        if not clusters:
            raise self._no_cluster()
        matches = [found for found in clusters if self.chosen in (None, found.name, _full_name(found))]
        if len(matches) == 1:
            return _named(matches[0])
        names = list(dict.fromkeys(map(_full_name, matches or clusters)))
        if matches and len(names) == 1:
            raise ConfigError(
                f"the Cluster {names[0]} is also defined in {matches[0].file}, perhaps as the base of this patch",
                file=matches[1].file,
                line=matches[1].line_of("kind"),
                hint=f"pass one definition, or render them first: {_RENDER}",
            )
        problem = "there are several Clusters" if matches else f"there is no Cluster named {self.chosen}"
        raise ConfigError(problem, hint=f"choose one with --cluster: {', '.join(names)}")

    @property
    def unique_name(self) -> str:
        """The Cluster's name, with its namespace if another Cluster has that name too."""
        namesakes = [
            found for found in self.resources if (found.kind, found.name) == ("Cluster", self.cluster.name)
        ]
        return _full_name(self.cluster) if len(namesakes) > 1 else self.cluster.name

    @property
    def poolers(self) -> list[ManifestResource]:
        """The Cluster's Poolers."""
        poolers = (found for found in self.beside_cluster("Pooler") if found.group == GROUP)
        return [pooler for pooler in poolers if pooler.get("spec", "cluster", "name") == self.cluster.name]

    @property
    def stray_poolers(self) -> list[ManifestResource]:
        """The Poolers that belong to none of the Clusters."""
        ours = [found for found in self.resources if found.group == GROUP]
        names = [found.name for found in ours if found.kind == "Cluster"]
        return [
            found
            for found in ours
            if found.kind == "Pooler" and found.get("spec", "cluster", "name") not in names
        ]

    @property
    def write_pooler(self) -> ManifestResource | None:
        """The first Pooler that routes to the primary, or None. The clients connect through this Pooler."""
        return next((pooler for pooler in self.poolers if pooler.get("spec", "type") in (None, "rw")), None)

    def beside_cluster(self, kind: str) -> Iterator[ManifestResource]:
        """Yield the resources of a kind that are in the Cluster's namespace. An unspecified namespace matches any."""
        for found in self.resources:
            namespaces = {found.namespace, self.cluster.namespace} - {""}
            if found.kind == kind and len(namespaces) < 2:
                yield found

    def edits_for(self, path: KeyPath, value: Any) -> dict[KeyPath, Any]:
        """Return the edits, by path, that give the Cluster's setting at ``path`` this value.

        If the setting is a non-empty list and ``value`` is a list, only the entries that the setting lacks are
        written.
        """
        stated = self.cluster.get(*path)
        if not (stated and isinstance(stated, list) and isinstance(value, list)):
            return {path: value}
        return {(*path, index): entry for index, entry in enumerate(value) if entry not in stated}

    def with_values(self, values: Mapping[KeyPath, Any]) -> UserManifest:
        """Return a copy of the manifest in which the Cluster has these values. Raises NotEditableError."""
        if not values:
            return self
        edited = [
            Source(source.file, with_resource_values(source.text, self.cluster, values))
            if source.file == self.cluster.file
            else source
            for source in self.sources
        ]
        return UserManifest(edited, self.chosen)

    def patch_to(self, fixed: UserManifest) -> list[ConfigChange]:
        """Return a diff from each file to its version in ``fixed``. Raises NotEditableError.

        Unchanged files and standard input get no diff.
        """
        return [
            ConfigChange(
                relative_name(old.file), unified_diff(old.file, old.text.encode(), new.text.encode()).text
            )
            for old, new in zip(self.sources, fixed.sources, strict=True)
            if old.text != new.text and old.file != STANDARD_INPUT
        ]

    def _no_cluster(self) -> ConfigError:
        if other := next((found for found in self.resources if found.group in _ONLY_REVIEWED), None):
            return ConfigError(
                f"--kubernetes runs only CloudNativePG, and this is a {other.kind} of {other.group}",
                file=other.file,
                line=other.line_of("kind"),
                hint="review it with --review-only; or deploy it yourself, attach it, and use --in-place",
            )
        return ConfigError(
            f"there is no Cluster of {GROUP} in {', '.join(source.file for source in self.sources)}",
            hint=f"pass its manifest, or render it: {_RENDER}",
        )


def _named(cluster: ManifestResource) -> ManifestResource:
    if not cluster.name:
        line = cluster.line_of("kind")
        raise ConfigError("the Cluster has no name", file=cluster.file, line=line, hint="set metadata.name")
    return cluster


def _full_name(resource: ManifestResource) -> str:
    return f"{resource.namespace}/{resource.name}" if resource.namespace else resource.name


def _read(file: str) -> Source:
    """Read a file without converting its line endings, so that a generated patch applies to it."""
    if Path(file).is_dir():
        raise ConfigError(
            "--kubernetes takes files, because a directory may hold overlays or templates",
            file=file,
            hint=f"name the files, or render them: {_RENDER}",
        )
    try:
        if file == STANDARD_INPUT:
            content = b"" if sys.stdin.isatty() else sys.stdin.buffer.read(MANIFEST_BYTES_MAX + 1)
        else:
            with Path(file).open("rb") as opened:
                content = opened.read(MANIFEST_BYTES_MAX + 1)
        if len(content) > MANIFEST_BYTES_MAX:
            raise ConfigError(f"is larger than {MANIFEST_BYTES_MAX >> 20} MB", file=file)
        return Source(file, content.decode())
    except OSError as error:
        raise ConfigError(f"cannot read the file: {error.strerror}", file=file) from None
    except UnicodeDecodeError:
        raise ConfigError("is not UTF-8 text", file=file, hint="save it as UTF-8") from None
