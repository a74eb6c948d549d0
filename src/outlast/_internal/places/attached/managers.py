"""The interface that a plugin implements so that Outlast can attach the clusters of a manager such as Patroni.

Plugins register their implementations under ``attachments``.
"""

from __future__ import annotations

import re
import ssl
from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, Protocol, runtime_checkable

from outlast._internal.base.registry import Registry
from outlast._internal.places.attached.api_tls import ApiTls

if TYPE_CHECKING:
    from outlast._internal.places.attached.identity import ServerIdentity
    from outlast._internal.places.attached.live_configuration import LiveConfiguration
    from outlast._internal.places.attached.sync_mode import SyncPolicy
    from outlast._internal.postgres.servers.views import Connection

NO_MANAGER: Final = "none"
URL: Final = ("http://", "https://")
LOOK_TIMEOUT_S: Final = 3.0
MOVE_TIMEOUT_S: Final = 90.0
UNKNOWN_OUTAGE_S: Final = 60.0
"""The longest outage to expect if the manager's timeouts are unknown."""


@dataclass(frozen=True, slots=True)
class WantedLeader:
    """The leadership state that a manager reports.

    Attributes:
        leader: The node that should be the primary, or None if there is none.
        paused: Whether automatic failover is off.
        scope: The manager's name for the cluster. The key ``scope`` in the cluster file holds the expected name.
        unsettled: What the manager must still do before it could fail over again, or "".
    """

    leader: str | None
    paused: bool = False
    scope: str = ""
    unsettled: str = ""


class PrimaryManager(Protocol):
    """A client of a cluster manager, which reports the leader and performs switchovers.

    The caller of ``switchover`` normally passes a target that is streaming and caught up. It may pass None, which
    leaves the choice to the manager, only if the class sets ``checks_lag = True``.
    """

    async def leadership(self) -> WantedLeader:
        """Return the leadership state. Raises OSError if the manager does not respond."""
        ...

    async def verify(self, servers: Mapping[str, ServerIdentity]) -> None:
        """Raise WrongTargetError if the manager answers but does not manage these servers. See ``identity.Witness``."""
        ...

    async def switchover(self, leader: str, target: str | None) -> None:
        """Switch over to ``target``, or to the manager's choice if it is None. Raises ClusterError if refused."""
        ...


@runtime_checkable
class HasOutageBound(Protocol):
    """A client of a cluster manager that can derive the longest expected outage from the manager's timeouts."""

    async def outage_s(self) -> float:
        """Return the longest outage that the timeouts allow. Raises OSError if the manager does not respond."""
        ...


class ApiSecrets(Protocol):
    """Fetches the credentials for a manager's API from where the cluster stores them."""

    async def login(self) -> tuple[str, str] | None:
        """Return the user and the password, if there are any. Raises UnavailableError."""
        ...

    async def context(self) -> ssl.SSLContext | None:
        """Return the context for https, or None to use the user's certificates. Raises OSError."""
        ...


@dataclass(frozen=True, slots=True)
class ManagerAccess:
    """The settings from an attached cluster's file that are needed to reach its manager.

    Attributes:
        apis: The API URL of each node.
        places: The host and port of each node's server.
        secrets: Fetches the API's credentials from where the cluster stores them, or None if there is no such
            source.
        clients: The connection string that the cluster's clients use. It may point at the manager itself.
    """

    apis: Mapping[str, str]
    monitor: str
    system_id: str
    compose: str
    scope: str = ""
    tls: ApiTls = field(default_factory=ApiTls)
    places: Mapping[str, tuple[str, int]] = field(default_factory=dict)
    secrets: ApiSecrets | None = None
    clients: str = ""


@dataclass(frozen=True, slots=True)
class ListedMember:
    """A node as a manager lists it. The optional strings are "" if unknown.

    Attributes:
        leads: Whether the manager considers this member the leader.
        api: The URL of the member's REST API.
        scope: The manager's name for the member's cluster.
        system_id: The PostgreSQL system identifier of the member's cluster.
        slot: The name of the replication slot that the other members keep for this member.
        unsettled: The member's state, if the manager has yet to move it to a lasting one.
    """

    name: str
    host: str
    port: int
    leads: bool
    api: str = ""
    via: tuple[str, ...] = ()
    scope: str = ""
    system_id: str = ""
    slot: str = ""
    unsettled: str = ""


@dataclass(slots=True)
class Discovered:
    """What has been learned so far about a cluster that is being attached, by asking its manager.

    Most fields are written to the cluster file, under a key of the same name.

    Attributes:
        tls: The certificate files that the user gave.
        unreachable: Why a manager that seems to exist could not be queried, and how to fix that.
    """

    name: str = ""
    manager: str = NO_MANAGER
    monitor: str = ""
    clients: str = ""
    outage_s: float = UNKNOWN_OUTAGE_S
    members: list[ListedMember] = field(default_factory=list)
    tls: ApiTls = field(default_factory=ApiTls)
    unreachable: str = ""
    sync: SyncPolicy | None = None


@dataclass(frozen=True, slots=True)
class MonitorLogin:
    """How to find and log in to a monitor that runs in a container.

    A monitor is a PostgreSQL server in which a manager, such as pg_auto_failover, keeps its own state.

    Attributes:
        process: Matches the title of one of that server's processes.
    """

    process: re.Pattern[str]
    database: str
    user: str


class ManagerAttachment:
    """Discovers the clusters of one manager. Subclasses override what applies, and must never write to a cluster.

    Attributes:
        process: The manager's program on each node, or "" if it has none that Outlast may signal.
        feeds_watchdog: Whether that program can arm a watchdog, which resets the machine if the program stops.
        monitor: The manager's own PostgreSQL server, if it has one.
        superusers: The environment variables that hold a superuser's login in the manager's container images. Each
            key is the variable for a password, and its value is the variable for the matching user name.
        sign: A query that returns a row if a server appears to be managed by this manager, or "".
        how_to_reach: Advice on what to add to ``outlast attach``. It applies when the query ``sign`` returns a row
            but the manager was not found.
    """

    name: str
    process = ""
    feeds_watchdog = False
    monitor: MonitorLogin | None = None
    superusers: Mapping[str, str] = {}
    sign = ""
    how_to_reach = ""

    def recognises(self, source: str) -> bool:
        """Return whether a URL or connection string leads to the manager itself."""
        return False

    async def ask(self, source: str, found: Discovered) -> None:
        """Query the manager at ``source``, which ``recognises`` has accepted, and store the result in ``found``.

        Raises ClusterError if the manager is unreachable.
        """

    def read_settings(self, settings: Mapping[str, object], found: Discovered) -> None:
        """Derive the synchronous mode and the expected outage from the manager's ``settings``, into ``found``."""

    async def ask_host(self, address: str, found: Discovered) -> None:
        """Like ``ask``, but query the manager's default port on a server's machine."""

    async def ask_server(self, connection: Connection, dsn: str, found: Discovered) -> None:
        """Ask the server behind ``connection`` for the cluster's nodes, and store them in ``found``.

        The caller takes a psycopg.Error to mean that this server has no list of nodes.
        """

    async def read_configuration(
        self, access: ManagerAccess, primary: Connection, live: LiveConfiguration
    ) -> None:
        """Fill ``live`` with what a lab needs to behave like the cluster. Raises OSError or psycopg.Error.

        If the cluster file names no manager, Outlast calls this method on every attachment that is not a
        ``SwitchoverAttachment``. Such an attachment must therefore first check that its manager is present.
        """


class SwitchoverAttachment(ManagerAttachment, ABC):
    """A ``ManagerAttachment`` for a manager that can perform switchovers.

    Its ``name`` is a valid value for the key ``manager`` in a cluster file.
    """

    @abstractmethod
    def missing(self, access: ManagerAccess) -> str | None:
        """Return what the cluster's file lacks to reach the manager, or None."""

    @abstractmethod
    def manager(self, access: ManagerAccess) -> PrimaryManager:
        """Return a client of the manager."""

    async def may_overwrite_leader_key(self, access: ManagerAccess) -> bool:
        """Return whether a former primary might take the leader key back, judging by the manager's API alone."""
        return False


ATTACHMENTS: Final = Registry[ManagerAttachment]("attachments", ManagerAttachment)
