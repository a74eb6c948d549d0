"""Looks up the resources that belong together, so that no cluster has to search all the others' resources."""

from __future__ import annotations

import posixpath
from collections import defaultdict
from collections.abc import Sequence
from functools import cached_property
from typing import Final

from outlast._internal.deployment.formats.unknown import UnknownValueError
from outlast._internal.deployment.operators.resource import ResourceValues

CLUSTER_NAME: Final = ("spec", "cluster", "name")
"""Where a Pooler or a ScheduledBackup of CloudNativePG names its cluster."""


class ResourceIndex:
    """All operator resources in the user's files. A lookup for which there are none gives an empty list.

    Attributes:
        of_kind: The resources of each kind.
        in_directory: The resources by kind and directory.
        naming: The resources by the cluster to which they refer. Of clusters with one name, that is the closest.
    """

    def __init__(self, resources: Sequence[ResourceValues]) -> None:
        self.of_kind = defaultdict[str, list[ResourceValues]](list)
        self.in_directory = defaultdict[tuple[str, str], list[ResourceValues]](list)
        self.naming = defaultdict[ResourceValues, list[ResourceValues]](list)
        self._below = defaultdict[tuple[str | None, ...], list[ResourceValues]](list)
        """The resources by kind, name, namespace (None for any) and each leading part of their file's path."""
        self._by_text: dict[tuple[str, ...], dict[str | None, list[ResourceValues]]] = {}
        for values in resources:
            resource = values.resource
            self.of_kind[resource.kind].append(values)
            self.in_directory[resource.kind, posixpath.dirname(resource.file)].append(values)
            for place in _places(resource.file):
                for namespace in (None, resource.namespace):
                    self._below[resource.kind, resource.name, namespace, *place].append(values)
        for values in resources:
            if isinstance(name := values.resource.get(*CLUSTER_NAME), str):
                for cluster in self.closest("Cluster", name, values):
                    self.naming[cluster].append(values)

    def closest(self, kind: str, name: str, other: ResourceValues) -> list[ResourceValues]:
        """Return the resources of a kind and name that may share the namespace of `other`, and lie closest to it."""
        namespaces = ("", other.resource.namespace) if other.resource.namespace else (None,)
        for place in _places(other.resource.file):
            keys = ((kind, name, namespace, *place) for namespace in namespaces)
            if found := [values for key in keys for values in self._below.get(key, ())]:
                return found
        return []

    def possibly_stating(self, kind: str, text: str, *path: str) -> list[ResourceValues]:
        """Return the resources of a kind whose value at `path` is `text`, or is not known."""
        by_text = self._texts(kind, *path)
        return [*by_text.get(text, ()), *by_text.get(None, ())]

    @cached_property
    def stray_backups(self) -> list[ResourceValues]:
        """The ScheduledBackups that certainly name none of the clusters."""
        names = {None, "", *(cluster.resource.name for cluster in self.of_kind["Cluster"])}
        by_name = self._texts("ScheduledBackup", *CLUSTER_NAME)
        return [backup for name, backups in by_name.items() if name not in names for backup in backups]

    def _texts(self, kind: str, *path: str) -> dict[str | None, list[ResourceValues]]:
        """Return the resources of a kind by their value at `path`, with None for an unknown value."""
        if (kind, *path) not in self._by_text:
            by_text = self._by_text[kind, *path] = defaultdict(list)
            for values in self.of_kind[kind]:
                try:
                    by_text[values.at(*path).text].append(values)
                except UnknownValueError:
                    by_text[None].append(values)
        return self._by_text[kind, *path]


def _places(file: str) -> list[list[str]]:
    """Return the components of a file's path and of each directory above it, the longest first."""
    parts = file.split("/")
    return [parts[:depth] for depth in range(len(parts), -1, -1)]
