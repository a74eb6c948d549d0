"""Finds companion files, such as scripts and password files.

A companion is not recognised by its content. Either a cluster's files refer to it, or a program looks for it
under a conventional name.
"""

from __future__ import annotations

import posixpath
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from outlast._internal.deployment.discovery.file_names import is_spare_name
from outlast._internal.deployment.discovery.files import FoundFile, as_companion
from outlast._internal.deployment.discovery.grouping import shared_depth
from outlast._internal.deployment.discovery.loose_cluster import LooseCluster, closest_clusters
from outlast._internal.deployment.discovery.serving import best_of
from outlast._internal.deployment.discovery.walk import ListedFile

_BY_CONVENTION: Final = re.compile(
    r"(.*/)?(\.?(pgpass|pcppass|pgpoolkey)|pg_ident\.conf|pg_ctl\.conf|start\.conf|pgbackrest\.conf|userlist\.txt"
    r"|[^/]*(pcp\.conf|pool_passwd|pool_hba\.conf|first-boot\.sh|postgresql\.base\.conf)|pgpool_remote_start"
    r"|versions\.txt|[^/]*repmgrd([._-]?(default|env))?|[^/]*\.service\.d/[^/]*\.conf|conf\.d/[^/]*\.conf)"
)
_ABSOLUTE_PATH: Final = re.compile(r"(?<![\w/.}$])/[\w./@+-]+")
_RELATIVE_PATH: Final = re.compile(
    r"""(?m)^[ \t]*(?:[%!]?include\w*|auth_(?:hba_)?file|recovery_1st_stage_command|custom_conf)[ =:]+["']?([\w./-]+)"""
)
_STANDARD_NAMES: Final = ("postgresql.conf", "pg_hba.conf")
"""The names of PostgreSQL's own files. A recognised file with such a name is not indexed as a possible companion.

These names are so common that a reference to one does not identify a particular file.
"""


class CompanionFinder:
    """Finds a cluster's companion files: the scripts, password files and others that its configuration needs.

    Args:
        recognised: The files that were already recognised, by path.
    """

    def __init__(self, listed: Sequence[ListedFile], recognised: dict[str, FoundFile]) -> None:
        self._recognised = recognised
        self._by_name: dict[str, list[ListedFile]] = defaultdict(list)
        self._conventional: list[ListedFile] = []
        self._in_trees: list[ListedFile] = []
        self._closest: dict[str, list[LooseCluster]] = {}
        for file in listed:
            known = recognised.get(file.path)
            if known and known.kind not in ("", "setup", "variables", "postgresql", "pg_hba", "haproxy"):
                continue
            if file.name in (*_STANDARD_NAMES, "haproxy.cfg") and known:
                continue
            for name in _names_of(file):
                self._by_name[name].append(file)
            if _BY_CONVENTION.fullmatch("/".join(file.parts[-2:])):
                self._conventional.append(file)
            elif "etc" in file.parts[1:-1] and not is_spare_name(file.name):
                self._in_trees.append(file)

    def add_to(self, cluster: LooseCluster, clusters: Sequence[LooseCluster]) -> None:
        """Add a cluster's companion files to it, including the files that those companions refer to."""
        trees = {_tree_of(file.listed) for file in cluster.files} - {()}

        def closest(files: Sequence[ListedFile]) -> Iterator[ListedFile]:
            for file in files:
                if file.path not in self._closest:
                    self._closest[file.path] = closest_clusters(file, clusters)
                if cluster in self._closest[file.path]:
                    yield file

        expected = [
            file
            for file in closest(self._conventional)
            if cluster.is_near(file) and _is_awaited(file, cluster)
        ]
        expected += [file for file in closest(self._in_trees) if _tree_of(file) in trees]
        seen = {file.path for file in cluster.files}
        self._add(cluster, expected, seen)
        for file in cluster.files:  # The list grows during the loop.
            for name in sorted(_names_in(file)):
                named = [
                    other for other in closest(self._by_name.get(name, ())) if _may_be_named(other, cluster)
                ]
                self._add(cluster, _nearest(named, file, cluster), seen)

    def _add(self, cluster: LooseCluster, files: Sequence[ListedFile], seen: set[str]) -> None:
        for file in files:
            if file.path not in seen:
                seen.add(file.path)
                cluster.add(self.companion(file))

    def companion(self, file: ListedFile) -> FoundFile:
        """Return a listed file as a ``FoundFile`` that can be added to a cluster.

        A recognised file keeps its format. A template does not, because it is not valid until a script has rendered
        it.
        """
        known = self._recognised.get(file.path)
        return known if known and known.kind and not known.is_template else as_companion(file)


def _names_of(file: ListedFile) -> Iterator[str]:
    """Yield the base names by which other files may refer to this file.

    For example, ``db1-check.sh`` may be installed as ``check.sh`` on a host.
    """
    yield file.name
    if "." in file.name:
        yield from (file.name[mark.end() :] for mark in re.finditer("[-_]", file.name.rpartition(".")[0]))
    if len(file.parts) > 1 and file.parts[-2].endswith(".d") and not is_spare_name(file.name):
        yield file.parts[-2]


def _names_in(file: FoundFile) -> set[str]:
    # Do not follow the paths in Compose files and setup scripts. They may be on other machines, or not concern the
    # cluster's programs.
    if file.kind in ("compose", "setup"):
        return set()
    paths = _ABSOLUTE_PATH.findall(file.code) + _RELATIVE_PATH.findall(file.code)
    return {posixpath.basename(path.rstrip("/")) for path in paths}


def _tree_of(file: ListedFile) -> tuple[str, ...]:
    """Return the directory that stands for a host's root, as ``db1`` does in ``db1/etc/patroni.yml``."""
    return file.parts[: file.parts.index("etc", 1)] if "etc" in file.parts[1:-1] else ()


def _is_awaited(file: ListedFile, cluster: LooseCluster) -> bool:
    """Return whether a cluster would use a file that has a conventional name.

    A file in ``conf.d`` is used only in a cluster without Patroni, because only then does the lab's postgresql.conf
    include that directory.
    """
    return file.parts[-2:-1] != ("conf.d",) or not cluster.has("patroni")


def _may_be_named(file: ListedFile, cluster: LooseCluster) -> bool:
    """Return whether a reference in the cluster's files may mean this file.

    A generic name such as ``data`` or ``conf.d`` identifies a file only if the file is near the cluster's own files
    in the directory tree.
    """
    is_specific = "." in file.name and file.parts[-2:-1] != ("conf.d",)
    return is_specific or cluster.is_near(file)


def _nearest(named: Sequence[ListedFile], source: FoundFile, cluster: LooseCluster) -> list[ListedFile]:
    near = [file for file in named if cluster.is_near(file)]
    return near or best_of(named, lambda file: (shared_depth(file.parts[:-1], source.listed.parts[:-1]),))
