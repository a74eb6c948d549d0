"""The types of the facts about a cluster's hosts. Every cluster file loads them, so they need no parser."""

from __future__ import annotations

from typing import TypedDict


class HostFacts(TypedDict):
    """The facts about one host.

    Attributes:
        units: The systemd unit of each program, by program name.
        config: The path of the cluster manager's configuration, or "".
        member: The host's name in Patroni or pg_auto_failover, or else its host name.
        port: PostgreSQL's port, or 0 if the host has no server.
        data: PostgreSQL's data directory, or "".
    """

    units: dict[str, str]
    config: str
    member: str
    port: int
    data: str


class SlotCopyFacts(TypedDict):
    """The logical replication slots that Patroni copies to standbys, and the nodes that must have them.

    ``wait_s`` is how long the copying may take in a new lab.
    """

    slots: list[str]
    nodes: list[str]
    wait_s: float
