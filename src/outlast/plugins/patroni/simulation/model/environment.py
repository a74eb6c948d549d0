"""What the parts of the model share: the cluster's settings, the clock, the network and the record of events."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass

from outlast.plugins.patroni.simulation.model.network import Network
from outlast.plugins.patroni.simulation.model.scheduler import Scheduler, Signal


@dataclass(frozen=True, slots=True)
class ServerSettings:
    """The settings that Patroni changes. upstream: the node that ``primary_conninfo`` names."""

    upstream: str | None = None
    synchronous_standby_names: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterModel:
    """What the model needs of a cluster's settings, and the state that a run begins in.

    Attributes:
        servers: The first settings of each node's server.
        keys: What etcd holds at first.
        prefix: Of the cluster's keys.
        synchronous_commit: By node.
    """

    primary: str
    servers: Mapping[str, ServerSettings]
    dcs: tuple[str, ...]
    keys: Mapping[str, str]
    prefix: str
    election_s: float
    synchronous_commit: Mapping[str, str]
    wal_retry_s: float
    wal_sender_timeout_s: float
    wal_receiver_timeout_s: float


class Surroundings(ABC):
    """Call ``advance`` before you read or change a WAL position, and ``refresh`` after any other change.

    Attributes:
        changes: Notified by each refresh.
        events: The time, node and text of what a report shows.
    """

    def __init__(self, clock: Scheduler, cluster: ClusterModel) -> None:
        self.clock = clock
        self.cluster = cluster
        self.changes = Signal(clock)
        self.network = Network()
        self.events: list[tuple[float, str, str]] = []

    @abstractmethod
    def advance(self) -> None:
        """Carry out the writes that are due, and replicate them."""

    @abstractmethod
    def refresh(self) -> None:
        """Let everything react to a change."""

    def note(self, node: str, text: str) -> None:
        """Record an event."""
        self.events.append((self.clock.now, node, text))
