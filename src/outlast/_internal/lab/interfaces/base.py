"""The interface of a running cluster, and its optional capabilities. ``system.py`` defines how one is deployed.

``Cluster`` is deliberately small. Anything that only some systems can do is a capability with its own Protocol;
``probes.py`` defines more of them. A drill requires a capability by name (see ``CAPABILITIES``). The drill
cannot run on a cluster that lacks the capability.

The design follows Jepsen's db.clj: a minimal protocol and optional extras.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Protocol, runtime_checkable

from outlast._internal.lab.hosts.base import Lab

if TYPE_CHECKING:  # these are slow to import, and only the annotations need them
    from psycopg import AsyncConnection

    from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
    from outlast._internal.lab.interfaces.credentials import Credentials
    from outlast._internal.results.history.history import NodeContent


class Role(StrEnum):
    """A node's role, as ``status`` prints it."""

    PRIMARY = "primary"
    STANDBY = "standby"
    READ_ONLY = "read-only"
    MONITOR = "monitor"
    DCS = "dcs"
    BALANCER = "balancer"
    EXPORTER = "exporter"
    DNS = "dns"
    CLIENT = "client"


@dataclass(frozen=True, slots=True)
class NodeView:
    """A node's state at one moment.

    ``address`` and ``port`` are inside the lab, and ``published_port`` is on 127.0.0.1. ``state`` is the cluster
    manager's name for the state, such as ``streaming``. ``lsn`` is the log position (in bytes for PostgreSQL), and
    is None or 0 if it is unknown. For PostgreSQL, the lag fields and ``sync`` usually come from the primary's
    pg_stat_replication. They are None if they are unknown. ``purpose`` tells apart services that share a role.
    """

    name: str
    role: Role
    address: str
    port: int
    published_port: int | None
    state: str
    healthy: bool
    assigned_state: str | None = None
    priority: int | None = None
    timeline: int | None = None
    lsn: int | None = None
    write_lag_s: float | None = None
    flush_lag_s: float | None = None
    replay_lag_s: float | None = None
    lag_bytes: int | None = None
    sync: str | None = None
    slot_active: bool | None = None
    purpose: str | None = None


@dataclass(frozen=True, slots=True)
class RouteView:
    """An endpoint through which clients reach the primary or the standbys.

    Attributes:
        name: The route's name. A run's clients use the routes ``KIND-primary`` and ``KIND-standby``.
        kind: The type of route, such as libpq or haproxy.
        dsn: The connection string, without a password. It works inside the lab.
        published_port: The route's port on 127.0.0.1, or None if it is not published.
    """

    name: str
    kind: str
    dsn: str
    published_port: int | None


@dataclass(frozen=True, slots=True)
class HealthCheck:
    """An HTTP health check with which a load balancer finds the nodes that have a certain role.

    Such a node answers ``OPTIONS path`` on ``port`` with status 200.
    """

    port: int
    path: str


@dataclass(frozen=True, slots=True)
class ClusterView:
    """A cluster's state at one moment.

    Attributes:
        ready: Whether the cluster is healthy.
        missing: Why the cluster is not healthy, or "" if it is.
        paused: Whether the cluster manager's automatic actions are paused.
        writable: Whether a commit on the primary would succeed, or None if that is not known.
    """

    ready: bool
    primary: str | None
    nodes: tuple[NodeView, ...]
    missing: str = ""
    paused: bool = False
    writable: bool | None = None

    def node(self, name: str) -> NodeView:
        """Return the node with this name. Raises KeyError if there is none."""
        return {node.name: node for node in self.nodes}[name]

    @property
    def primaries(self) -> tuple[str, ...]:
        """The nodes that claim to be primary. There are several during a split brain."""
        return tuple(node.name for node in self.nodes if node.role is Role.PRIMARY)


@dataclass(frozen=True, slots=True)
class OutageModel:
    """The downtime that a manager's settings imply.

    Attributes:
        outage_s: The longest downtime to expect after the loss of a primary.
        reason: How that figure was calculated, for the report.
        relink_s: Extra seconds that a member needs to rejoin after a partition, if the system is slow to notice
            dead connections.
        fails_over: False if the settings rule out an automatic failover.
    """

    outage_s: float
    reason: str
    relink_s: float = 0.0
    fails_over: bool = True


Progress = Callable[[str], None]
"""A callback that receives a short message for each step of a long operation."""


class Cluster(Protocol):
    """A running system on the hosts of a lab."""

    @property
    def lab(self) -> Lab:
        """The lab that the cluster runs in."""
        ...

    spec: ClusterSpec
    """The cluster's settings, including changes made since it started."""

    @property
    def credentials(self) -> Credentials:
        """The passwords of the cluster's users."""
        ...

    @property
    def model(self) -> OutageModel:
        """The downtime that the cluster's settings imply."""
        ...

    async def view(self) -> ClusterView:
        """Return the current state. An unreachable node is reported as unhealthy, and raises no error."""
        ...

    async def start_node(self, node: str) -> None:
        """Start any of the node's processes that a fault has stopped. The node's host must be powered on."""
        ...


@runtime_checkable
class HasPrimary(Protocol):
    """A cluster in which one node accepts writes."""

    async def primary(self) -> str | None:
        """Return the primary's name, or None if there is no primary."""
        ...


@runtime_checkable
class HasServers(Protocol):
    """A cluster of PostgreSQL servers that Outlast can connect to directly, bypassing a lab's network faults."""

    async def connect(
        self, node: str, *, database: str = "postgres", user: str = "postgres", timeout_s: float = 2.0
    ) -> AsyncConnection[tuple[Any, ...]]:
        """Connect to a node; every statement is bounded by timeout_s. Raises psycopg.Error."""
        ...


@runtime_checkable
class HasMembers(Protocol):
    """A non-SQL cluster whose members can be probed individually."""

    async def node_view(self, node: str) -> NodeView:
        """Return a member's state. An unreachable member is reported as unhealthy."""
        ...


@runtime_checkable
class HasContents(Protocol):
    """A non-SQL cluster whose members report their contents, so that replicas can be compared."""

    async def position(self) -> int:
        """Return the commit position. Raises ClusterError if there is no leader."""
        ...

    async def content(self, node: str, position: int) -> NodeContent | None:
        """Return a member's contents, or None if it does not respond or has not yet applied ``position``."""
        ...


@runtime_checkable
class HasKeys(Protocol):
    """A key-value store that can be read and written through any member."""

    async def put_key(self, node: str, key: str, value: str) -> None:
        """Write a key through a member. Raises ClusterError on a refusal or a timeout."""
        ...

    async def get_key(self, node: str, key: str) -> str | None:
        """Read a key linearizably through a member. Raises ClusterError on a refusal or a timeout."""
        ...


@runtime_checkable
class Killable(Protocol):
    """A cluster with named processes that faults can kill."""

    def process_names(self, node: str) -> tuple[str, ...]:
        """Return the names of a node's processes, such as patroni and postgres, with the manager first."""
        ...

    async def process_ids(self, node: str, process: str) -> list[int]:
        """Return the pids that belong to a process name, in the host's namespace, or [] if it is not running."""
        ...


@runtime_checkable
class Switchable(Protocol):
    """A cluster that can change its primary on demand."""

    async def switchover(self, target: str | None) -> str:
        """Switch over from a healthy primary to ``target``, and return the new primary's name.

        If ``target`` is None, the manager chooses. Raises ClusterError if the manager refuses.
        """
        ...

    async def failover(self, target: str | None) -> str:
        """Promote the target, or a standby of the system's choice, even if the primary is down. Return its name."""
        ...


@runtime_checkable
class Promotable(Protocol):
    """A cluster that can report why a standby would not be promoted."""

    async def obstacles(self) -> Mapping[str, str]:
        """Return a short reason for each standby that the manager would not promote now."""
        ...


@runtime_checkable
class HasCandidates(Protocol):
    """A cluster that can report and change, while it runs, which nodes may become primary."""

    async def is_candidate(self, node: str) -> bool:
        """Return whether the manager may promote a node. Raises ClusterError if that is unknown."""
        ...

    async def set_candidate(self, node: str, on: bool) -> None:
        """Allow or forbid a node's promotion, and wait until the change takes effect. Raises ClusterError."""
        ...


@runtime_checkable
class Restartable(Protocol):
    """A cluster that can restart one server cleanly."""

    async def restart(self, node: str) -> None:
        """Restart a node's server through its manager. Raises ClusterError when that fails."""
        ...

    async def started_at(self, node: str) -> str | None:
        """Return the start time that a node's server reports, or None if it does not answer."""
        ...


@runtime_checkable
class Configurable(Protocol):
    """A cluster that can change the settings of its PostgreSQL servers while they run."""

    async def set_parameters(self, parameters: Mapping[str, str]) -> None:
        """Set validated postgresql.conf parameters on every running node, and reload them.

        The caller performs any restart that is needed. Raises ClusterError if a node rejects them.
        """
        ...


@runtime_checkable
class Reseedable(Protocol):
    """A cluster that can replace a standby's data with a new copy of the primary's data."""

    async def reseed(self, node: str) -> None:
        """Replace all data of a node, whether or not its server is running, and wait until it streams again.

        If the node is the primary, or there is no primary, this raises ClusterError and changes nothing.
        """
        ...


@runtime_checkable
class Resizable(Protocol):
    """A cluster that can add and remove nodes while it runs.

    The caller adds a new node to ``spec`` and saves the spec before it calls ``add_node``. ``remove_node`` updates
    ``spec`` itself, and the caller saves the spec afterwards.
    """

    async def add_node(self, node: NodeSpec) -> None:
        """Create a node and its host, and wait until the node streams. Raises ClusterError or HostError.

        Calling this again after a failure resumes the operation.
        """
        ...

    async def remove_node(self, node: str) -> None:
        """Stop and unregister a standby, drop its slot, and remove its host. A retry resumes after a failure.

        For the primary, or a standby that commits depend on, this raises ClusterError and changes nothing.
        """
        ...


@runtime_checkable
class Maintainable(Protocol):
    """A cluster that can stop a node for maintenance, so that neither its manager nor Outlast restarts the node."""

    async def set_maintenance(self, node: str, on: bool) -> None:
        """Stop a standby cleanly for maintenance, or start it again and wait until it streams.

        During maintenance, the node's state is ``maintenance``, and both ``ClusterView.ready`` and ``start_node``
        ignore the node. For the primary, this raises ClusterError and changes nothing.
        """
        ...

    async def in_maintenance(self) -> frozenset[str]:
        """Return the nodes that are in maintenance."""
        ...


@runtime_checkable
class Pausable(Protocol):
    """A cluster whose manager's automatic actions can be paused."""

    async def set_paused(self, on: bool) -> None:
        """Pause or resume the manager, and wait until every reachable node has the change. Raises ClusterError."""
        ...


@runtime_checkable
class HasLeaderRecord(Protocol):
    """A cluster that records its intended leader in a consensus store or a monitor."""

    async def leader_record(self) -> str | None:
        """Return the recorded leader, or None. Raises OSError if the store or monitor does not answer."""
        ...


@runtime_checkable
class OperatedByHand(Protocol):
    """A cluster that needs an operator for some tasks, such as failing over or rejoining a former primary."""

    async def operate(self, say: Progress) -> None:
        """Act as the operator until cancelled, and report each action to ``say``.

        The outage model includes any time that the operator takes to fail over.
        """
        ...


@runtime_checkable
class HasHealthChecks(Protocol):
    """A cluster whose nodes report their role to a load balancer over HTTP.

    Without this capability, Outlast runs a helper program that queries the servers for their roles.
    """

    def health_check(self, role: Role) -> HealthCheck:
        """Return the check that only nodes of a role (primary, standby) pass."""
        ...


@runtime_checkable
class HasRoutes(Protocol):
    """A cluster that provides its own endpoints for clients, such as a load balancer or a list of its members."""

    def routes(self) -> tuple[RouteView, ...]:
        """Return those endpoints."""
        ...


@runtime_checkable
class HasConsensus(HasLeaderRecord, Protocol):
    """A cluster that keeps its leader lock in a consensus store."""

    async def dcs_leader(self) -> str | None:
        """Return the node that leads the consensus store, or None if it has no leader."""
        ...


@runtime_checkable
class HasMonitor(Protocol):
    """A cluster with a monitor node, which assigns the other nodes' roles and holds no user data."""

    @property
    def monitor_node(self) -> str:
        """The monitor's name."""
        ...

    @property
    def monitor_database(self) -> str:
        """The database that holds the monitor's state."""
        ...


@runtime_checkable
class HasLogs(Protocol):
    """A cluster with logs that the user can read."""

    def log_files(self, node: str) -> Mapping[str, Path]:
        """Return a node's logs by name."""
        ...


CAPABILITIES: Final[Mapping[str, type]] = {
    "configurable": Configurable,
    "has-candidates": HasCandidates,
    "has-contents": HasContents,
    "has-keys": HasKeys,
    "has-members": HasMembers,
    "has-servers": HasServers,
    "killable": Killable,
    "maintainable": Maintainable,
    "pausable": Pausable,
    "promotable": Promotable,
    "reseedable": Reseedable,
    "resizable": Resizable,
    "restartable": Restartable,
    "switchable": Switchable,
    "has-primary": HasPrimary,
    "has-consensus": HasConsensus,
    "has-leader-record": HasLeaderRecord,
    "has-monitor": HasMonitor,
    "has-logs": HasLogs,
    "operated-by-hand": OperatedByHand,
}
"""Maps each name that a drill may list in ``needs`` to the protocol of that capability."""
