"""Traits: the facts that a system declares, so that a cluster file can be given defaults and validated.

A plugin registers one ``SystemTraits`` for each of its systems, as ``Plugin(traits={NAME: ".traits:TRAITS"})``.
Even the fastest commands import the plugin's traits module, so that module must not import a database driver or the
code that runs the cluster.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final

from outlast._internal.base.registry import Registry


@dataclass(frozen=True, slots=True, kw_only=True)
class SystemTraits:
    """The properties of a system that must be available without importing the system's code.

    A system that registers no traits gets the default values.

    Attributes:
        title: The system's name in messages, if it differs from the name in cluster files.
        node_prefix: The prefix of generated node names, which are ``PREFIX-1``, ``PREFIX-2`` and so on.
        has_servers: Whether the nodes are PostgreSQL servers.
        dcs: The name of the system that serves as the DCS, such as "etcd", or None if no DCS is used.
        default_services: The kinds of service that are added to a cluster that does not list them.
        routes: The names of the client routes (ways to reach the cluster, such as a load balancer) that are part of
            the system itself.
        builds: The programs that the user may replace with their own build, through the cluster file's ``bin`` key.
        has_shards: Whether the cluster file may set ``shards`` to more than 1.
        has_standby_clusters: Whether the cluster file may set ``standby_cluster``.
        has_hostnames: Whether the members can advertise host names instead of addresses.
        adapts_sync: Whether the cluster manager reduces the required number of synchronous standbys when too few
            exist. This applies in quorum mode too. Strict mode still requires one.
        virtual_address: A function that returns the virtual IP address of a ``ClusterSpec``, or None if the cluster
            has no such address.
        runs_user_files: Whether the lab runs the user's own configuration files. These files then determine the
            settings and addresses, and a host may be both a node and a DCS member.
        notable_log_phrases: Phrases that mark a log line as worth keeping with a run, in addition to warnings and
            errors.
    """

    title: str = ""
    node_prefix: str = "node"
    has_servers: bool = False
    dcs: str | None = None
    default_services: tuple[str, ...] = ()
    routes: tuple[str, ...] = ()
    builds: tuple[str, ...] = ()
    has_shards: bool = False
    has_standby_clusters: bool = False
    has_hostnames: bool = False
    adapts_sync: bool = False
    virtual_address: Callable[[Any], str | None] | None = None
    runs_user_files: bool = False
    notable_log_phrases: tuple[str, ...] = ()


TRAITS: Final[Registry[SystemTraits]] = Registry("traits", SystemTraits)


def traits_of(system: str) -> SystemTraits:
    """Return a system's traits, or the defaults if the system registers no traits or is not installed."""
    return TRAITS.get(system) or SystemTraits()


def systems_with(has: Callable[[SystemTraits], object]) -> list[str]:
    """Return the titles of the systems that have a trait, for use in a message."""
    listed = dict(TRAITS.items())
    systems = {name: listed.get(name, SystemTraits()) for name in Registry("systems")}
    return [traits.title or name for name, traits in systems.items() if has(traits)]


def offered(kind: str | None, own: Callable[[SystemTraits], tuple[str, ...]]) -> Iterator[str]:
    """Yield the choices for a setting, from a registry and from the traits of all systems. Names may repeat.

    Built-in names come first, so that a search for a built-in name reads no entry points.

    Args:
        kind: The registry whose names are included, or None to use only the traits.
        own: A function that extracts the names from one system's traits.
    """
    yield from Registry(kind).built_in_names() if kind else ()
    yield from (name for system in TRAITS.built_in_names() for name in own(TRAITS[system]))
    yield from Registry(kind) if kind else ()
    yield from (name for traits in TRAITS.values() for name in own(traits))
