"""Imports PostgreSQL containers that have no cluster manager, and works out which one replicates from which.

Source: the documentation of the images postgres, bitnami/postgresql, sameersbn/postgresql and
crunchy-postgres.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from outlast._internal.base.config.importers.base import At
from outlast._internal.deployment.compose.container import Container
from outlast._internal.deployment.compose.long_form import as_mapping
from outlast._internal.deployment.compose.purpose import SERVER, STOCK_IMAGE, purpose_of
from outlast._internal.deployment.compose.roles import ContainerRole
from outlast._internal.translate.compose.readers import CONTAINER_READERS, ContainerCluster
from outlast._internal.translate.compose.server_settings import take_server_settings
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.postgres import warn_of_one_server

_COPY: Final = re.compile(r"pg_basebackup(?:\\\n|.)*|primary_conninfo.*")
_MODE: Final = re.compile(r"\w*(?:REPLICATION_(?:MODE|ROLE)|PG_MODE|ROLE|NODE_TYPE)")
_UPSTREAM: Final = re.compile(
    r"\w*(?:(?:MASTER|PRIMARY|UPSTREAM)(?:_(?:HOST|SERVICE|NODE|ADDR)\w*)?|REPLICATE_FROM|REPLICATION_HOST)"
)
_STANDBY_NAME: Final = re.compile(r"replica(?!tion)|standby|slave|secondary|follower", re.IGNORECASE)
_PRIMARY_NAME: Final = re.compile(r"primary|master|leader|main", re.IGNORECASE)
_LOGICAL: Final = re.compile(r"(?i)create\s+subscription|pglogical")


class _Link(NamedTuple):
    """Evidence that a server is a standby.

    Attributes:
        upstream: The server that the standby replicates from, or None if that is not known.
        at: The location of the evidence in the user's files.
        is_guess: Whether the container's name is the only evidence.
        proxy: The container through which the standby reaches ``upstream``, if any.
    """

    upstream: Container | None
    at: At
    is_guess: bool = False
    proxy: Container | None = None


class StreamingContainers:
    """Imports containers of the official PostgreSQL image, Bitnami's image, and images that are built on them."""

    starts = (
        r"postgres|postmaster|pg_ctl(?:cluster)?\b[^;&\n]*\b(?:re)?start|service[ \t]+postgresql[ \t]+start"
        r"|docker-entrypoint\.sh[ \t]+(?:postgres|-\S+|\W*\$@)|(?<=postgresql/)run\.sh"
    )

    def role(self, container: Container, project: Sequence[Container]) -> ContainerRole:
        """Classify the container as a node, in a cluster named after the server at the top of its replication chain."""
        chain = [container]
        while (link := _link(chain[-1], project)) and link.upstream and link.upstream not in chain:
            chain.append(link.upstream)
        if link and link.upstream:  # a cycle: the servers share a script that picks their roles at run time
            return ContainerRole(
                3, link.at, cluster=min(chain[chain.index(link.upstream) :], key=project.index).name
            )
        return ContainerRole(3, container.at, cluster=chain[-1].name + (" (standby)" if link else ""))

    def read(self, cluster: ContainerCluster, draft: Draft) -> None:
        """Add the nodes' roles and the primary's parameters to ``draft``, the cluster description being imported."""
        project = [*cluster.nodes, *(other for others in cluster.others.values() for other in others)]
        links = {container: _link(container, project) for container in cluster.nodes}
        primary = next((container for container, link in links.items() if link is None), cluster.primary)
        cluster.nodes[primary][0].role = "primary"
        for container, link in links.items():
            if link is None or container is primary:
                continue
            if link.is_guess:
                draft.assume(Fact.ROLES, "inferred from the service names", link.at)
                if _is_fully_read(container):
                    draft.unlinked[container.name] = link.at
                draft.warn(
                    link.at,
                    f"{container.name} is assumed to be a standby because of its name; no replication settings were "
                    "found for it",
                )
            elif link.proxy:
                draft.assume(
                    Fact.ROLES,
                    f"it is the only server behind {link.proxy.name} that is not a standby",
                    link.at,
                )
                draft.warn(
                    link.at,
                    f"the standbys replicate through {link.proxy.name}; in the lab they connect directly",
                )
            elif link.upstream and link.upstream not in links:
                draft.assume(
                    Fact.ROLES,
                    f"cannot determine which server behind {link.upstream.name} is the primary",
                    link.at,
                )
            else:
                draft.read(Fact.ROLES, link.at)
            if link.upstream in links and link.upstream is not primary:
                draft.warn(
                    link.at,
                    f"{container.name} is a cascading standby; in the lab it replicates directly from the primary",
                )
            if delay := container.find(r"recovery_min_apply_delay"):
                draft.warn(delay.at, f"{container.name} is a delayed standby; in the lab it is not delayed")
        if (link := links[primary]) and link.upstream not in links:
            draft.warn(
                link.at,
                f"{primary.name} is a standby of a server outside this project; in the lab it is the primary",
            )
        if primary.copies > 1:
            if _is_fully_read(primary) and not primary.find(_COPY):
                draft.unlinked[primary.name] = primary.at
            draft.warn(
                primary.at,
                f"no replication was detected between the replicas of {primary.name}; the lab runs them as one "
                "cluster",
            )
        if "pgpool" not in cluster.others and draft.system == "streaming":
            is_shown = any(link and not link.is_guess for link in links.values())
            _note_manager(cluster, draft, shows_replication=is_shown)
        if len(draft.nodes) == 1 and not links[primary]:
            warn_of_one_server(draft, primary.at)
        take_server_settings(cluster, draft)


def _is_fully_read(container: Container) -> bool:
    """Return whether no unknown image or missing file can set up a container's replication."""
    is_stock = any(map(STOCK_IMAGE.fullmatch, container.repositories))
    return is_stock and not container.missing


def _note_manager(cluster: ContainerCluster, draft: Draft, *, shows_replication: bool) -> None:
    """Record for the import either that the cluster has no manager, or that its manager is unknown.

    The manager is unknown if a server refers to etcd, Consul or ZooKeeper. It is also unknown if the containers
    show no replication and a server's Dockerfile was not found, because that Dockerfile may install a manager.
    """
    stores = [store for kind in ("etcd", "consul", "zookeeper") for store in cluster.others.get(kind, ())]
    for container in cluster.nodes:
        for value in container.env.values():
            if store := next((store for store in stores if store.is_named_in(value)), None):
                draft.unknown(Fact.MANAGER, f"an unknown program uses {store.name}", value.at)
                return
        if container.build and container.stage is None and not shows_replication:
            draft.unknown(
                Fact.MANAGER,
                "it may be installed by a Dockerfile that was not found",
                container.place("build"),
            )
            return
    draft.assume(Fact.MANAGER, "no container appears to run a cluster manager", cluster.primary.at)


def _link(container: Container, project: Sequence[Container]) -> _Link | None:
    """Return the evidence that a container is a physical standby, or None.

    If the standby connects to a proxy, try to resolve the proxy to the primary behind it.
    """
    link = _direct_link(container, project)
    if link is None or (proxy := link.upstream) is None or _is_server(proxy):
        return link
    texts = [file.source.text for file in proxy.files if file.source]
    texts += [*proxy.env.values(), *(part.text for part in proxy.command)]
    heads = [other for other in project if _is_server(other) and _direct_link(other, project) is None]
    heads = [head for head in heads if head.is_named_in(" ".join(texts))] or heads
    return link._replace(upstream=heads[0], proxy=proxy) if len(heads) == 1 else link


def _is_server(container: Container) -> bool:
    return purpose_of(container, None, [reader.starts for reader in CONTAINER_READERS.values()]) == SERVER


def _possible_hosts(copy: re.Match[str]) -> str:
    """Return ``host=VALUE`` for each host that a replication command may connect to through a shell variable.

    For ``pg_basebackup -h $PRIMARY``, these are the values that the same script assigns to ``PRIMARY``.
    """
    names = re.findall(r"""(?:-h\s*|host[= ])["']?\$\{?(\w+)""", copy[0])
    values = [value for name in names for value in re.findall(rf"""\b{name}=["']?([\w.-]+)""", copy.string)]
    return " ".join(f"host={value}" for value in values)


def _inline_copy(container: Container, others: Sequence[Container]) -> _Link | None:
    """Return evidence that a container is a standby although it is named like a primary, or None.

    The evidence is a cloning command in the container's Compose file. The cloned server must be listed in the
    container's ``depends_on``, and must have no cloning command itself.
    """
    waits_for = [other for other in others if other.name in as_mapping(container.service.get("depends_on"))]
    if not waits_for:
        return None
    for found in container.find_all(_COPY):
        hosts = " ".join(re.findall(r"(?:-h\s*|host[= ])\S+", found.match[0]))
        is_inline = found.at.file == container.at.file
        if not is_inline or not _PRIMARY_NAME.search(container.name):
            continue
        for other in waits_for:
            if other.is_named_in(hosts) and not other.find(_COPY):
                return _Link(other, found.at)
    return None


def _direct_link(container: Container, project: Sequence[Container]) -> _Link | None:
    others = [other for other in project if other is not container]
    if own := _inline_copy(container, others):
        return own
    modes = [value for key, value in container.env.items() if _MODE.fullmatch(key)]
    if any(_PRIMARY_NAME.fullmatch(mode) for mode in modes):
        return None
    hosts = [value for key, value in container.env.items() if _UPSTREAM.fullmatch(key) and value]
    if any(container.is_named_in(host) for host in hosts):
        return None
    helpers = [
        other
        for other in others
        if other.volumes & container.volumes
        and not other.find(r"\bpostgres\s*$|exec\b")
        and other.name in as_mapping(container.service.get("depends_on"))
    ]
    copies = [found for source in (container, *helpers) for found in source.find_all(_COPY)]
    stated = [(found.match[0], found.at) for found in copies]
    stated += [(host, host.at) for host in hosts]
    stated += [(host, host.at) for host in [container.variable("PGHOST")] if host and copies]
    stated += [(_possible_hosts(found.match), found.at) for found in copies]
    for file in container.files:
        if (
            ".conf" in file.name
            and file.source
            and (line := re.search(r"(?m)^\s*primary_conninfo.*host.*", file.source.text))
        ):
            stated.append((line[0], file.origin.at))
    is_called_primary = _PRIMARY_NAME.search(container.name) and not _STANDBY_NAME.search(container.name)
    if is_called_primary and not any(map(_STANDBY_NAME.search, modes)):
        return None
    if not copies and container.find(_LOGICAL):
        return None
    for text, at in stated:
        if container.is_named_in(" ".join(re.findall(r"(?:-h\s*|host[= ])\S+", text))):
            return None
        if upstream := next((other for other in others if other.is_named_in(text)), None):
            return _Link(upstream, at)
    if copies and (named := _first_server_named(container, project)):
        return None if named is container else _Link(named, copies[0].at)
    signs = [mode.at for mode in modes if _STANDBY_NAME.search(mode)]
    if _STANDBY_NAME.search(container.name):
        signs += [found.at for found in copies]
    elif not signs:
        return None
    followers = [other for other in others if _PRIMARY_NAME.search(other.name)]
    if not signs and any(_inline_copy(other, [container]) for other in followers):
        return None  # the two servers have swapped roles but kept their names
    return _Link(_likely_primary(container, others), signs[0] if signs else container.at, is_guess=not signs)


def _first_server_named(container: Container, project: Sequence[Container]) -> Container | None:
    """Return the likely primary: the first server that the container's arguments or host variables name."""
    words = [word for part in container.own_command for word in part.text.split()]
    words += [value for key, value in container.env.items() if "HOST" in key and key != "HOSTNAME"]
    servers = [other for other in project if other.keeps_data]
    return next((server for word in words for server in servers if word in server.hosts), None)


def _likely_primary(standby: Container, others: Sequence[Container]) -> Container | None:
    """Guess a standby's primary from ``depends_on``, names and images. Return None if there is no unique match."""
    alike = [
        other
        for other in others
        if not _STANDBY_NAME.search(other.name)
        and (other.keeps_data or other.repositories == standby.repositories)
    ]
    for candidates in (
        [other for other in alike if other.name in as_mapping(standby.service.get("depends_on"))],
        [other for other in alike if _PRIMARY_NAME.search(other.name)],
        [other for other in alike if standby.name.startswith(other.name)],
        alike,
    ):
        if len(candidates) == 1:
            return candidates[0]
    return None
