"""The state that all parts of the simulated cluster share: settings, clock, network and recorded events."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass

from outlast._internal.systems.patroni.simulation.model.network import Network
from outlast._internal.systems.patroni.simulation.model.scheduler import Scheduler, Signal


@dataclass(frozen=True, slots=True)
class ServerSettings:
    """The modelled PostgreSQL settings that Patroni changes. ``upstream`` is the node in ``primary_conninfo``."""

    upstream: str | None = None
    synchronous_standby_names: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterModel:
    """The cluster settings that the model needs, and the initial state of a run.

    Attributes:
        servers: The initial settings of each node's server.
        keys: The initial contents of etcd.
        prefix: The prefix of the cluster's etcd keys.
        synchronous_commit: The value of this setting on each node.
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
    """The environment that the parts of the model share.

    Call ``advance`` before you read or change a WAL position, and ``refresh`` after any other change.

    Attributes:
        changes: A signal that is notified on each call of ``refresh``.
        events: The time, node and text of each event that reports show.
    """

    def __init__(self, clock: Scheduler, cluster: ClusterModel) -> None:
        self.clock = clock
        self.cluster = cluster
        self.changes = Signal(clock)
        self.network = Network()
        self.events: list[tuple[float, str, str]] = []

    @abstractmethod
    def advance(self) -> None:
        """Execute the client writes that are due by the current virtual time, and replicate them."""

    @abstractmethod
    def refresh(self) -> None:
        """Propagate a change to all parts of the model."""

    def note(self, node: str, text: str) -> None:
        """Record an event."""
        self.events.append((self.clock.now, node, text))
