"""What the exporter is told, as one JSON file on its host."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Final

from outlast.former_name import is_former_command

FILE: Final = "exporter.json"
PORT: Final = 9187
SAMPLE_S: Final = 1.0


@dataclass(frozen=True, slots=True)
class ExporterTarget:
    """A node, a member of the consensus store or a monitor, where the exporter finds it in the lab."""

    name: str
    address: str
    port: int


@dataclass(frozen=True, slots=True)
class ExporterConfig:
    """All that the exporter needs to know.

    nodes: PostgreSQL servers. candidates: those that may become primary. dcs: members of etcd or raftlog. monitor:
    pg_auto_failover's; balancer: Pgpool-II, and the user who is its client; None for what there is not. user,
    passfile: the exporter's own role, which may look and nothing else. sync: as in the cluster's specification.
    sample_s: how often each node is asked. former_names: whether each metric is also exported as ``holdfast_…``.
    """

    lab: str
    system: str
    scope: str
    address: str
    port: int
    nodes: tuple[ExporterTarget, ...]
    candidates: tuple[str, ...]
    dcs: tuple[ExporterTarget, ...]
    monitor: ExporterTarget | None
    monitor_database: str
    monitor_user: str
    balancer: ExporterTarget | None
    balancer_user: str
    database: str
    user: str
    passfile: str
    sync: str
    sample_s: float = SAMPLE_S
    former_names: bool = field(default_factory=is_former_command)

    @property
    def probe_users(self) -> list[str]:
        """The roles besides its own whose passwords the exporter needs."""
        logins = ((self.balancer, self.balancer_user), (self.monitor, self.monitor_user))
        return [user for target, user in logins if target is not None]

    def to_json(self) -> bytes:
        """Return it as the exporter's file holds it."""
        return json.dumps(asdict(self), indent=1).encode()

    @classmethod
    def load(cls, path: Path) -> ExporterConfig:
        """Read it. Raises OSError, ValueError, TypeError: our own deploy wrote it."""
        raw = json.loads(path.read_text())
        for group in ("nodes", "dcs"):
            raw[group] = tuple(_target(entry) for entry in raw[group])
        raw["candidates"] = tuple(raw["candidates"])
        for entry in ("monitor", "balancer"):
            raw[entry] = _target(raw[entry]) if raw[entry] else None
        return cls(**raw)


def _target(raw: Mapping[str, object]) -> ExporterTarget:
    return ExporterTarget(str(raw["name"]), str(raw["address"]), int(str(raw["port"])))
