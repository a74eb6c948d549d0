"""Assigns the files of proxies, DCS members, servers and systemd units to their clusters."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import partial

from outlast._internal.deployment.commands import significant_lines
from outlast._internal.deployment.discovery.files import FoundFile
from outlast._internal.deployment.discovery.kinds import STORE_KINDS
from outlast._internal.deployment.discovery.loose_cluster import LooseCluster, closest_clusters
from outlast._internal.deployment.discovery.serving import (
    SERVING_KINDS,
    best_of,
    fronts_postgres,
    names_port,
    served_by,
)


def attach_files(files: Sequence[FoundFile], clusters: Sequence[LooseCluster]) -> list[FoundFile]:
    """Add each file to the clusters that it belongs to, and return the files that belong to no cluster.

    A file belongs to the clusters near it in the directory tree. A more distant file is added if it mentions the
    cluster and the cluster has no file of that kind yet. The other files in the same directory as such a distant
    file can then be added too.
    """
    owners = {file: near_owners(file, clusters) for file in files}
    _drop_guessed_live_settings(owners, clusters)
    _add(owners)
    far_owners = {file: _far_owners(file, clusters, is_owned=bool(owners[file])) for file in files}
    _add(far_owners)
    by_directory = {
        file.listed.parts[:-1]: served for file, served in far_owners.items() if served and not owners[file]
    }
    neighbours = {
        file: [cluster for cluster in by_directory.get(file.listed.parts[:-1], ()) if _can_use(cluster, file)]
        for file in files
        if not owners[file] and not far_owners[file]
    }
    _drop_guessed_live_settings(neighbours, clusters)
    _add(neighbours)
    mains = {file: _owners_of_parts(file, clusters) for file, served in neighbours.items() if not served}
    _add(mains)
    return [file for file, served in mains.items() if not served]


def _drop_guessed_live_settings(
    owners: dict[FoundFile, list[LooseCluster]], clusters: Sequence[LooseCluster]
) -> None:
    """Remove ambiguous ``patronictl show-config`` dumps from ``owners``.

    A dump does not name its cluster. If several different dumps could belong to one cluster, a dump stays assigned
    only if the user named it on the command line, or if no different dump's path matches the cluster as well.
    """
    dumps = [file for file in owners if file.kind == "patronictl"]
    for cluster in clusters:
        own = [file for file in dumps if cluster in owners[file]]
        directories = {file.listed.parts[:-1] for file in own}
        beside = [file for file in dumps if not owners[file] and file.listed.parts[:-1] in directories]
        possible = [file for file in (*own, *beside) if not cluster.excludes(file.listed)]
        best = best_of(possible, partial(_claim_of, cluster))
        is_open = len({significant_lines(file.text) for file in best}) > 1
        for file in own:
            if file.listed.root and (is_open or file not in best):
                owners[file].remove(cluster)


def _claim_of(cluster: LooseCluster, dump: FoundFile) -> tuple[int, ...]:
    is_in_environment = any(member.file.environments & dump.environments for member in cluster.members)
    return not dump.listed.root, _scope_in_path(dump, cluster), is_in_environment


def _owners_of_parts(main: FoundFile, clusters: Sequence[LooseCluster]) -> list[LooseCluster]:
    """If ``main`` is an haproxy.cfg, return the clusters that own an HAProxy file in a ``*.d`` directory beside it."""

    def is_part(file: FoundFile) -> bool:
        directory = file.listed.parts[:-1]
        is_below = directory[:-1] == main.listed.parts[:-1] and "".join(directory[-1:]).endswith(".d")
        return file.kind == "haproxy" and is_below

    if main.listed.name != "haproxy.cfg":
        return []
    return [cluster for cluster in clusters if any(map(is_part, cluster.files))]


def _add(owners: dict[FoundFile, list[LooseCluster]]) -> None:
    for file, clusters in owners.items():
        for cluster in clusters:
            cluster.add(file)


def near_owners(file: FoundFile, clusters: Sequence[LooseCluster]) -> list[LooseCluster]:
    """Return the clusters that a file belongs to, judging by its location. The file's content breaks ties."""
    if file.kind == "patronictl" and not file.listed.root:
        return _owners_of_live_settings(file, clusters)
    closest = closest_clusters(file.listed, clusters)
    if not file.listed.root:  # The user named this file, so its content matters more than its location.
        closest = closest if _served(file, closest) else _served(file, clusters) or closest
    chosen = _served(file, closest)
    if not chosen:
        usable = [cluster for cluster in closest if _can_use(cluster, file) and cluster.is_near(file.listed)]
        chosen = best_of(usable, lambda cluster: _mentions(file, cluster))
    beside = [cluster for cluster in chosen if cluster.is_beside(file.listed)]
    return [cluster for cluster in beside or chosen if cluster.is_near(file.listed)]


def _owners_of_live_settings(file: FoundFile, clusters: Sequence[LooseCluster]) -> list[LooseCluster]:
    """Return the clusters of a ``show-config`` dump, judging by its path, because the dump names no cluster."""
    possible = [cluster for cluster in clusters if cluster.members[0].file.kind == "patroni"]
    return best_of(
        closest_clusters(file.listed, possible),
        lambda cluster: (_scope_in_path(file, cluster), cluster.is_beside(file.listed)),
    )


def _far_owners(file: FoundFile, clusters: Sequence[LooseCluster], *, is_owned: bool) -> list[LooseCluster]:
    possible = [cluster for cluster in clusters if not cluster.excludes(file.listed)]
    if is_owned:
        # The file already belongs to a nearby cluster. Share it with a distant cluster only if the file mentions one
        # of that cluster's hosts by a dotted name. A short name, such as etcd, recurs in unrelated projects.
        possible = [cluster for cluster in possible if _has_full_names(cluster, file)]
    served = _served(file, possible)
    if file.kind not in STORE_KINDS:
        served = [cluster for cluster in served if not _has_nearer_twin(cluster, served, file)]
    return [cluster for cluster in served if not cluster.has(file.kind)]


def _has_full_names(cluster: LooseCluster, file: FoundFile) -> bool:
    hosts = (host for member in cluster.members for host in member.hosts | member.stores)
    return any("." in host and host in file.words for host in hosts)


def _has_nearer_twin(cluster: LooseCluster, others: Sequence[LooseCluster], file: FoundFile) -> bool:
    """Return whether another cluster shares a server with ``cluster``, and lies closer to a file."""
    servers = {(member.hosts, member.port) for member in cluster.members}
    return any(
        other.closeness(file.listed) > cluster.closeness(file.listed)
        and any((member.hosts, member.port) in servers for member in other.members)
        for other in others
    )


def _served(file: FoundFile, clusters: Sequence[LooseCluster]) -> list[LooseCluster]:
    if file.kind == "vip-manager":
        return [cluster for cluster in clusters if _scope_of(cluster) in file.words]
    if file.kind not in SERVING_KINDS:
        return []
    groups = served_by(file, [cluster.members for cluster in clusters])
    return [cluster for cluster in clusters if cluster.members in groups]


def _can_use(cluster: LooseCluster, file: FoundFile) -> bool:
    """Return whether a file could belong to a cluster even though the file does not mention that cluster."""
    if file.kind == "patronictl":
        return cluster.members[0].file.kind == "patroni"
    if file.kind == "formation":
        return cluster.members[0].file.kind == "pg_autoctl"
    if not file.listed.root or file.problem:
        return True
    if file.kind in STORE_KINDS:
        return any(member.store_kind in (file.kind, "") for member in cluster.members if member.key.namespace)
    if file.kind in ("variables", "vip-manager"):
        return cluster.members[0].file.kind == "patroni"
    # HAProxy's configuration may be split over several files, so also accept a part in conf.d without servers.
    if file.kind == "haproxy":
        return fronts_postgres(file) or (
            file.listed.parts[-2:-1] == ("conf.d",) and "server" not in file.words
        )
    return True


def _scope_of(cluster: LooseCluster) -> str:
    return cluster.members[0].key.scope.lower()


def _scope_in_path(file: FoundFile, cluster: LooseCluster) -> int:
    """Return the length of the cluster's Patroni scope if the scope occurs in the file's path, or else 0."""
    scope, path = _scope_of(cluster), "/".join(file.listed.parts).lower()
    return len(scope) if re.search(rf"(?<![a-z0-9]){re.escape(scope)}(?![a-z0-9])", path) else 0


def _mentions(file: FoundFile, cluster: LooseCluster) -> tuple[int, ...]:
    """Return a sortable score for how clearly a file's path and text point to a cluster."""
    scope = _scope_of(cluster)
    hosts = {host for member in cluster.members for host in member.hosts}
    subnets = {word.rpartition(".")[0] for word in file.words} - {""}
    is_in_containers = all(member.project for member in cluster.members)
    return (
        not (file.kind == "unit" and is_in_containers),
        _scope_in_path(file, cluster),
        scope in file.words
        or any(member.file.listed.name.lower() in file.words for member in cluster.members),
        bool(hosts & file.words),
        any(host.rpartition(".")[0] in subnets for host in hosts),
        cluster.is_beside(file.listed),
        names_port(cluster.members, file.words),
    )
