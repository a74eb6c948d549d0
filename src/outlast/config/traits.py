"""What a system declares about its clusters, so that a cluster file can be completed and checked.

A plugin lists one ``SystemTraits`` for each of its systems, as ``Plugin(traits={NAME: ".traits:TRAITS"})``. Even the
smallest commands import that module, so it must not import a database driver or the code that runs the cluster.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final

from outlast.registry import Registry


@dataclass(frozen=True, slots=True, kw_only=True)
class SystemTraits:
    """What must be known about a system before its code is imported. A system that lists none has these defaults.

    Attributes:
        title: Its name in messages, where that differs from the name in files.
        node_prefix: Nodes without a name are called ``PREFIX-1``, ``PREFIX-2`` and so on.
        has_servers: Whether its nodes are PostgreSQL servers.
        dcs: The system that holds its leader lock, on the hosts in ``dcs``. None if it uses no DCS.
        default_services: The kinds of service that a cluster gets if it lists none of that kind.
        routes: The routes that it provides itself.
        builds: The programs for which ``bin`` may name the user's own build.
        has_shards: Whether ``shards`` may be more than 1.
        has_standby_clusters: Whether ``standby_cluster`` may be set.
        has_hostnames: Whether its members can advertise host names instead of addresses.
        adapts_sync: Whether its manager lowers the number of synchronous standbys to those that exist, also in a
            quorum, unless it is strict.
        virtual_address: Takes a ``ClusterSpec`` and returns the address that moves between its members, or None.
        runs_user_files: Whether its programs read the user's own files. Those decide the settings and the addresses,
            and a host may be both a node and a member of the DCS.
        notable_log_phrases: Runs keep the log lines that contain one of these, besides warnings and errors.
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
    """Return a system's traits, or the defaults if it lists none or is not installed."""
    return TRAITS.get(system) or SystemTraits()


def systems_with(has: Callable[[SystemTraits], object]) -> list[str]:
    """Return the titles of the systems that have a trait, for use in a message."""
    listed = dict(TRAITS.items())
    systems = {name: listed.get(name, SystemTraits()) for name in Registry("systems")}
    return [traits.title or name for name, traits in systems.items() if has(traits)]


def offered(kind: str | None, own: Callable[[SystemTraits], tuple[str, ...]]) -> Iterator[str]:
    """Yield the names in the registry ``kind``, if it is given, and those that ``own`` finds in each system's traits.

    Built-in names come first, so that a search for one of them reads no entry points. Names may repeat.
    """
    yield from Registry(kind).built_in_names() if kind else ()
    yield from (name for system in TRAITS.built_in_names() for name in own(TRAITS[system]))
    yield from Registry(kind) if kind else ()
    yield from (name for traits in TRAITS.values() for name in own(traits))
