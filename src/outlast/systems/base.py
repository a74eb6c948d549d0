"""The interface of a running cluster, and its optional capabilities. ``system.py`` defines how one is deployed.

``Cluster`` is deliberately small. Anything that only some systems can do is a capability with its own
Protocol; ``probes.py`` defines more of them. A drill requires a capability by name (see ``CAPABILITIES``),
and is skipped with that reason on a cluster that lacks it.

The design follows Jepsen's db.clj: a minimal protocol and optional extras.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Protocol, runtime_checkable

from outlast.hosts.base import Lab

if TYPE_CHECKING:  # these are slow to import, and only the annotations need them
    from psycopg import AsyncConnection

    from outlast.config.cluster import ClusterSpec, NodeSpec
    from outlast.history.history import NodeContent
    from outlast.systems.credentials import Credentials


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

    ``address`` and ``port`` are inside the lab, and ``published_port`` is on 127.0.0.1. ``state`` is the manager's
    term, such as ``streaming``. ``lsn`` is in bytes, or 0 if unknown. The lag figures and ``sync`` come from the
    primary's pg_stat_replication, and are None if it has none.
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


@dataclass(frozen=True, slots=True)
class RouteView:
    """How clients connect to a role. A run's clients use the name ``KIND-primary`` or ``KIND-standby``.

    ``dsn`` works inside the lab and has no password. ``published_port`` is its port on 127.0.0.1, or None.
    """

    name: str
    kind: str
    dsn: str
    published_port: int | None


@dataclass(frozen=True, slots=True)
class HealthCheck:
    """An HTTP health check for a load balancer. A node with the role answers ``OPTIONS path`` on ``port`` with 200."""

    port: int
    path: str


@dataclass(frozen=True, slots=True)
class ClusterView:
    """A cluster's state at one moment.

    ``ready`` means healthy; otherwise ``missing`` gives the reason. ``paused`` means that its manager is paused.
    """

    ready: bool
    primary: str | None
    nodes: tuple[NodeView, ...]
    missing: str = ""
    paused: bool = False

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
        outage_s: The longest downtime after the loss of a primary, according to the manager's documentation.
        reason: How that figure was calculated, for the report.
        relink_s: Extra time to rejoin after a partition, if members are slow to notice dead connections.
        fails_over: False if the settings rule out an automatic failover.
    """

    outage_s: float
    reason: str
    relink_s: float = 0.0
    fails_over: bool = True


Progress = Callable[[str], None]
"""Receives a short line for each step of a long operation."""


class Cluster(Protocol):
    """A running system on the hosts of a lab."""

    @property
    def lab(self) -> Lab:
        """The lab it runs in."""
        ...

    spec: ClusterSpec
    """Its settings, including changes made since it started."""

    @property
    def credentials(self) -> Credentials:
        """Its users' passwords."""
        ...

    @property
    def model(self) -> OutageModel:
        """The downtime that its settings imply."""
        ...

    async def view(self) -> ClusterView:
        """Return the current state. An unreachable node is reported as unhealthy, and raises no error."""
        ...

    async def start_node(self, node: str) -> None:
        """Start the processes that a fault stopped on a node whose host is on."""
        ...


@runtime_checkable
class HasPrimary(Protocol):
    """Has one node that takes writes."""

    async def primary(self) -> str | None:
        """Return the primary's name, or None if there is no primary."""
        ...


@runtime_checkable
class HasServers(Protocol):
    """Has PostgreSQL servers that Outlast can connect to directly, bypassing routes and network faults."""

    async def connect(
        self, node: str, *, database: str = "postgres", user: str = "postgres", timeout_s: float = 2.0
    ) -> AsyncConnection[tuple[Any, ...]]:
        """Connect to a node; every statement is bounded by timeout_s. Raises psycopg.Error."""
        ...


@runtime_checkable
class HasMembers(Protocol):
    """Has non-SQL members that can be probed individually."""

    async def node_view(self, node: str) -> NodeView:
        """Return a member's state. An unreachable member is reported as unhealthy."""
        ...


@runtime_checkable
class HasContents(Protocol):
    """Has non-SQL members that report their contents, so that replicas can be compared."""

    async def position(self) -> int:
        """Return the commit position. Raises ClusterError if there is no leader."""
        ...

    async def content(self, node: str, position: int) -> NodeContent | None:
        """Return a member's contents, or None if it does not respond or has not yet applied ``position``."""
        ...


@runtime_checkable
class HasKeys(Protocol):
    """Is a key-value store that can be read and written through any member."""

    async def put_key(self, node: str, key: str, value: str) -> None:
        """Write a key through a member. Raises ClusterError on a refusal or a timeout."""
        ...

    async def get_key(self, node: str, key: str) -> str | None:
        """Read a key linearizably through a member. Raises ClusterError on a refusal or a timeout."""
        ...


@runtime_checkable
class Killable(Protocol):
    """Has named processes that can be killed."""

    def process_names(self, node: str) -> tuple[str, ...]:
        """Return the names of a node's processes, such as patroni and postgres, with the manager first."""
        ...

    async def process_ids(self, node: str, process: str) -> list[int]:
        """Return the pids of a process and its descendants in the host's namespace, or [] if it is not running."""
        ...


@runtime_checkable
class Switchable(Protocol):
    """Can move its primary on demand."""

    async def switchover(self, target: str | None) -> str:
        """Switch over from a healthy primary to ``target``, and return the new primary's name.

        If ``target`` is None, the manager chooses. Raises ClusterError if the manager refuses.
        """
        ...

    async def failover(self, target: str | None) -> str:
        """Promote the target, by default the healthiest standby, even if the primary is down. Return its name."""
        ...


@runtime_checkable
class Promotable(Protocol):
    """Can report why a standby would not be promoted."""

    async def obstacles(self) -> Mapping[str, str]:
        """Return a short reason for each standby that the manager would not promote now."""
        ...


@runtime_checkable
class HasCandidates(Protocol):
    """Knows which nodes may become primary, and can change that while it runs."""

    async def is_candidate(self, node: str) -> bool:
        """Return whether the manager may promote a node. Raises ClusterError if that is unknown."""
        ...

    async def set_candidate(self, node: str, on: bool) -> None:
        """Allow or forbid a node's promotion, and wait until the change takes effect. Raises ClusterError."""
        ...


@runtime_checkable
class Restartable(Protocol):
    """Can restart one server cleanly."""

    async def restart(self, node: str) -> None:
        """Restart a node's server through its manager. Raises ClusterError when that fails."""
        ...

    async def started_at(self, node: str) -> str | None:
        """Return the start time that a node's server reports, or None if it does not answer."""
        ...


@runtime_checkable
class Configurable(Protocol):
    """Can change settings of its PostgreSQL servers while they run."""

    async def set_parameters(self, parameters: Mapping[str, str]) -> None:
        """Set validated postgresql.conf parameters on every running node, and reload them.

        The caller performs any restart that is needed. Raises ClusterError if a node rejects them.
        """
        ...


@runtime_checkable
class Reseedable(Protocol):
    """Can replace a standby's data by a new copy of the primary's."""

    async def reseed(self, node: str) -> None:
        """Replace all data of a node, whether or not its server is running, and wait until it streams again.

        If the node is the primary, or there is no primary, this raises ClusterError and changes nothing.
        """
        ...


@runtime_checkable
class Resizable(Protocol):
    """Can add and remove nodes while it runs.

    Both operations update ``spec``. The caller saves it before a node is created and after one is removed.
    """

    async def add_node(self, node: NodeSpec) -> None:
        """Create a node's host, and wait until it streams. A retry resumes. Raises ClusterError or HostError."""
        ...

    async def remove_node(self, node: str) -> None:
        """Stop and unregister a standby, drop its slot, and remove its host. A retry resumes after a failure.

        For the primary, or a standby that commits depend on, this raises ClusterError and changes nothing.
        """
        ...


@runtime_checkable
class Maintainable(Protocol):
    """Can stop a node for maintenance, without its manager or Outlast starting it again."""

    async def set_maintenance(self, node: str, on: bool) -> None:
        """Stop a standby cleanly for maintenance, or start it again and wait until it streams.

        Meanwhile its state is ``maintenance``, and both ``ready`` and ``start_node`` ignore it. For the primary, this
        raises ClusterError and changes nothing.
        """
        ...

    async def in_maintenance(self) -> frozenset[str]:
        """Return the nodes that are in maintenance."""
        ...


@runtime_checkable
class Pausable(Protocol):
    """Has a manager whose automatic actions can be paused."""

    async def set_paused(self, on: bool) -> None:
        """Pause or resume the manager, and wait until every reachable node has the change. Raises ClusterError."""
        ...


@runtime_checkable
class HasLeaderRecord(Protocol):
    """Records the intended leader in a consensus store or a monitor."""

    async def leader_record(self) -> str | None:
        """Return the recorded leader, or None. Raises OSError if the store or monitor does not answer."""
        ...


@runtime_checkable
class OperatedByHand(Protocol):
    """Needs an operator for some tasks, such as failing over without a manager or rejoining a former primary."""

    async def operate(self, say: Progress) -> None:
        """Act as the operator until cancelled, and report each action to ``say``.

        The outage model includes the time that the operator takes.
        """
        ...


@runtime_checkable
class HasHealthChecks(Protocol):
    """Has nodes that report their role to a load balancer over HTTP.

    Without this capability, a helper program of Outlast's queries the servers instead.
    """

    def health_check(self, role: Role) -> HealthCheck:
        """Return the check that only nodes of a role (primary, standby) pass."""
        ...


@runtime_checkable
class HasRoutes(Protocol):
    """Provides its own load balancers, as services in its spec."""

    def routes(self) -> tuple[RouteView, ...]:
        """Return the routes through those load balancers."""
        ...


@runtime_checkable
class HasConsensus(HasLeaderRecord, Protocol):
    """Keeps its leadership in a consensus store."""

    async def dcs_leader(self) -> str | None:
        """Return the node that leads the consensus store, or None if it has no leader."""
        ...


@runtime_checkable
class HasMonitor(Protocol):
    """Has a monitor, which assigns the nodes' roles and holds no user data."""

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
    """Has logs that the user can read."""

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
"""Capabilities by the name a drill's ``needs`` uses."""
