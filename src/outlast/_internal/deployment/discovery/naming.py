"""Gives each cluster that was found a unique name. A name is extended only if it would clash with another."""

from __future__ import annotations

import os
import re
from collections import Counter
from collections.abc import Sequence
from itertools import chain
from pathlib import Path
from typing import Final

from outlast._internal.deployment.discovery.members import ClusterMember

_TYPEABLE: Final = re.compile(r"\w[\w.-]{0,62}", re.ASCII)


def cluster_names(clusters: Sequence[tuple[Sequence[ClusterMember], Path]]) -> list[str]:
    """Return the name of each cluster, given its members and its absolute directory.

    The name is the Patroni scope, or the directory's name if there is no scope. Equal names are prefixed with
    parent directories, as in ``prod/shop``. If the clusters also share a directory, the stem of each
    cluster's first file is appended.
    """
    bases = [_base_name(members, directory) for members, directory in clusters]
    names = []
    for base, (members, directory) in zip(bases, clusters, strict=True):
        rivals = [other for name, (_, other) in zip(bases, clusters, strict=True) if name == base]
        parts = directory.relative_to(os.path.commonpath(rivals)).parts
        if not _scope_of(members) and parts:
            parts = parts[:-1]
        name = "/".join([*map(_typeable, parts), base])
        if rivals.count(directory) > 1 and members:
            name += f"/{_typeable(Path(min(member.file.path for member in members)).stem)}"
        names.append(name)
    return _numbered(names)


def _scope_of(members: Sequence[ClusterMember]) -> str:
    """Return the members' most common Patroni scope, with any Citus group, or "" if it is missing or a placeholder."""
    keys = Counter(member.key for member in members if member.key.scope)
    if not keys or re.search(r"[$%{<]", (key := keys.most_common(1)[0][0]).scope):
        return ""
    return _typeable(f"{key.scope}-{key.citus_group}" if key.citus_group else key.scope)


def _base_name(members: Sequence[ClusterMember], directory: Path) -> str:
    return _scope_of(members) or _typeable(directory.name)


def _typeable(text: str) -> str:
    if _TYPEABLE.fullmatch(text):
        return text
    return re.sub(r"[^A-Za-z0-9_.]+", "-", text)[:63].strip("-.") or "cluster"


def _numbered(names: Sequence[str]) -> list[str]:
    unique: list[str] = []
    for name in names:
        candidates = chain([name], (f"{name}-{number}" for number in range(2, 2 * len(names) + 2)))
        unique.append(
            next(own for own in candidates if own not in unique and (own == name or own not in names))
        )
    return unique
