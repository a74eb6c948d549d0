"""Lets ``priorities`` take the argument of release 0.2."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from types import SimpleNamespace

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.drill.run import prepare


def priorities(
    nodes: Iterable[NodeSpec] | ClusterSpec | None = None, *, spec: ClusterSpec | None = None
) -> Mapping[str, int]:
    """Return the promotion priority of each of the given nodes, or of each node of a cluster."""
    given = nodes if spec is None else spec
    if given is None:
        raise TypeError("priorities() needs nodes or spec")
    return prepare.priorities(given.nodes if isinstance(given, ClusterSpec) else given)


replacements = SimpleNamespace(priorities=priorities)
