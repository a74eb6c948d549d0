"""The configuration of a lab's Prometheus exporter, stored as a JSON file on the exporter's host."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Final

from outlast._internal.base.former_name import is_former_command

FILE: Final = "exporter.json"
PORT: Final = 9187
SAMPLE_S: Final = 1.0


@dataclass(frozen=True, slots=True)
class ExporterTarget:
    """The name and lab address of a node, a consensus store member, a monitor or a balancer."""

    name: str
    address: str
    port: int


@dataclass(frozen=True, slots=True)
class ExporterConfig:
    """The exporter's configuration.

    Attributes:
        nodes: The PostgreSQL servers.
        candidates: The nodes that may become the primary.
        dcs: The members of the consensus store (etcd or raftlog).
        monitor: The pg_auto_failover monitor, or None.
        balancer: Pgpool-II, or None.
        balancer_user: The clients' role, which also connects to the balancer.
        user: The exporter's own read-only role.
        passfile: The libpq password file.
        sync: The cluster's synchronous replication mode, from its ``sync`` setting.
        sample_s: The interval between probes of each node.
        former_names: Whether each metric is also exported under the project's former name, as ``holdfast_…``.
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
        """The database roles, other than the exporter's own role, whose passwords the exporter needs."""
        logins = ((self.balancer, self.balancer_user), (self.monitor, self.monitor_user))
        return [user for target, user in logins if target is not None]

    def to_json(self) -> bytes:
        """Return the contents of the configuration file."""
        return json.dumps(asdict(self), indent=1).encode()

    @classmethod
    def load(cls, path: Path) -> ExporterConfig:
        """Read the configuration file. Outlast wrote it, so it is not validated.

        Raises OSError, ValueError, KeyError or TypeError if it is missing or damaged.
        """
        raw = json.loads(path.read_text())
        for group in ("nodes", "dcs"):
            raw[group] = tuple(_target(entry) for entry in raw[group])
        raw["candidates"] = tuple(raw["candidates"])
        for entry in ("monitor", "balancer"):
            raw[entry] = _target(raw[entry]) if raw[entry] else None
        return cls(**raw)


def _target(raw: Mapping[str, object]) -> ExporterTarget:
    return ExporterTarget(str(raw["name"]), str(raw["address"]), int(str(raw["port"])))
