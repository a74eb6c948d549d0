"""What an attached cluster shows of its configuration. It holds no address, command or secret."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pydantic import JsonValue

    from outlast.config.formats.base import Path
    from outlast.plugins.attached.sync_mode import SyncPolicy


@dataclass(slots=True)
class LiveNode:
    """A node's part in a failover."""

    priority: int | None = None
    tags: dict[str, JsonValue] = field(default_factory=dict)
    is_read_only: bool = False


@dataclass(slots=True)
class LiveConfiguration:
    """What a manager's attachment fills in.

    Attributes:
        system: The system that a lab runs for it, or "" if no manager was seen.
        is_certain: Whether the manager itself answered, as opposed to leaving a trace.
        documents: Configuration that an importer reads, by the importer's name.
        settings: Further keys of the cluster file.
        sync: The synchronous mode that the manager maintains, if it does.
        nodes: By name.
        services: The kinds of service beside the nodes.
        unseen: For a key that cannot be read from outside, the warning to give unless the user states the key.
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
