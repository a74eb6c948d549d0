"""The configuration that is read from a running attached cluster. It holds no address, command or secret."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pydantic import JsonValue

    from outlast._internal.base.config.formats.base import Path
    from outlast._internal.places.attached.sync_mode import SyncPolicy


@dataclass(slots=True)
class LiveNode:
    """The settings that determine a node's role in a failover."""

    priority: int | None = None
    tags: dict[str, JsonValue] = field(default_factory=dict)
    is_read_only: bool = False


@dataclass(slots=True)
class LiveConfiguration:
    """The configuration that a cluster manager's plugin has read from a running attached cluster.

    Attributes:
        system: The system that a lab would run for this cluster, or "" if no manager was detected.
        is_certain: False if Outlast only inferred that this manager performs the failovers.
        documents: Configuration text for an importer to read, by the importer's name.
        settings: Additional keys for the cluster file.
        sync: The synchronous mode that the manager maintains, if any.
        nodes: The settings of each node, by name.
        services: The kinds of service that run alongside the nodes.
        unseen: For each key that cannot be read remotely, the warning to give unless the user sets the key.
    """

    system: str = ""
    is_certain: bool = True
    documents: dict[str, str] = field(default_factory=dict)
    settings: dict[Path, JsonValue] = field(default_factory=dict)
    sync: SyncPolicy | None = None
    nodes: dict[str, LiveNode] = field(default_factory=dict)
    services: list[str] = field(default_factory=list)
    unseen: dict[Path, str] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)
