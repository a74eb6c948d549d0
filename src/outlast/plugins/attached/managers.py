"""What a manager's plugin provides so that its clusters can be attached. It lists that under ``attachments``."""

from __future__ import annotations

import re
import ssl
from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, Protocol, runtime_checkable

from outlast.plugins.attached.api_tls import ApiTls
from outlast.registry import Registry

if TYPE_CHECKING:
    from outlast.plugins.attached.identity import ServerIdentity
    from outlast.plugins.attached.live_configuration import LiveConfiguration
    from outlast.plugins.attached.sync_mode import SyncPolicy
    from outlast.plugins.postgres.servers.views import Connection

NO_MANAGER: Final = "none"
URL: Final = ("http://", "https://")
LOOK_TIMEOUT_S: Final = 3.0
MOVE_TIMEOUT_S: Final = 90.0
UNKNOWN_OUTAGE_S: Final = 60.0
"""The longest outage that is allowed where nothing is known of a manager's timeouts."""


@dataclass(frozen=True, slots=True)
class WantedLeader:
    """What a manager reports. leader: None while no node is to lead. paused: whether automatic failover is off.

    scope: its name for the cluster, as the key ``scope`` pins it.
    """

    leader: str | None
    paused: bool = False
    scope: str = ""


class PrimaryManager(Protocol):
    """Knows which node is to lead, and can be asked for another.

    ``switchover`` is given a target that is streaming and caught up. Only a manager that sets ``checks_lag = True``
    may be left to choose.
    """

    async def leadership(self) -> WantedLeader:
        """Return which node is to lead. Raises OSError when it does not answer."""
        ...

    async def verify(self, servers: Mapping[str, ServerIdentity]) -> None:
        """Raise WrongTargetError if it answers, and does not manage these servers. See ``identity.Witness``."""
        ...

    async def switchover(self, leader: str, target: str | None) -> None:
        """Ask for another primary: target, or its own choice. Raises ClusterError when it refuses."""
        ...


@runtime_checkable
class HasOutageBound(Protocol):
    """A manager whose timeouts can be read."""

    async def outage_s(self) -> float:
        """Return the longest outage that they allow. Raises OSError when it does not answer."""
        ...


class ApiSecrets(Protocol):
    """Fetches what a manager's API asks for from where the cluster keeps it."""

    async def login(self) -> tuple[str, str] | None:
        """Return the user and the password, if there are any. Raises UnavailableError."""
        ...

    async def context(self) -> ssl.SSLContext:
        """Return the context for https. Raises OSError."""
        ...


@dataclass(frozen=True, slots=True)
class ManagerAccess:
    """The keys of an attached cluster's file that say how to reach its manager. apis: URLs by node.

    places: the host and port of each node's server. secrets: given by the cluster's platform.
    clients: the connection string of the clients' route, which may lead through the manager.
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
    """A node as a manager lists it. leads: whether it is to take writes. api: the URL of its REST API, or "".

    scope, system_id: of its cluster. slot: the replication slot that its peers keep for it. Each is "" if unknown.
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


@dataclass(slots=True)
class Discovered:
    """What managers have reported so far. The fields become the keys of those names in the cluster's file.

    tls: as the user gave it. unreachable: why a manager that seems to be there could not be asked, with the remedy.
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
    """A manager's own PostgreSQL server in a container. process: matches the title of one of its processes."""

    process: re.Pattern[str]
    database: str
    user: str


class ManagerAttachment:
    """Finds the clusters of one manager. Override what applies; nothing here may write to a cluster.

    Attributes:
        process: The manager's program on each node, "" if it has none that Outlast may signal.
        monitor: Its own server, if it has one.
        superusers: The environment variables in which its images take a password, each with the user's variable.
        sign: A query that returns a row on a server that it seems to manage, or "".
        how_to_reach: What the user should add to ``outlast attach`` when there is a sign of it and it was not found.
    """

    name: str
    process = ""
    monitor: MonitorLogin | None = None
    superusers: Mapping[str, str] = {}
    sign = ""
    how_to_reach = ""

    def recognises(self, source: str) -> bool:
        """Return whether a URL or connection string leads to the manager itself."""
        return False

    async def ask(self, source: str, found: Discovered) -> None:
        """Add what the manager reports at a source that it recognises. Raises ClusterError if it does not answer."""

    def read_settings(self, settings: Mapping[str, object], found: Discovered) -> None:
        """Add the synchronous mode and the outage that the manager's configuration gives."""

    async def ask_host(self, address: str, found: Discovered) -> None:
        """Add what the manager reports at its usual port on a server's machine. Raises ClusterError as ``ask`` does."""

    async def ask_server(self, connection: Connection, dsn: str, found: Discovered) -> None:
        """Add the nodes that the other end of a connection lists. A psycopg.Error means that it lists none."""

    async def read_configuration(
        self, access: ManagerAccess, primary: Connection, live: LiveConfiguration
    ) -> None:
        """Fill in what a lab needs to behave like the cluster. Raises OSError or psycopg.Error.

        If the cluster's file names no manager, this is also asked of those that it cannot name, which then check first.
        """


class SwitchoverAttachment(ManagerAttachment, ABC):
    """One whose manager can move the primary. Its name is a value of the key ``manager``."""

    @abstractmethod
    def missing(self, access: ManagerAccess) -> str | None:
        """Return what the cluster's file lacks to reach the manager, or None."""

    @abstractmethod
    def manager(self, access: ManagerAccess) -> PrimaryManager:
        """Return a client of the manager."""


ATTACHMENTS: Final = Registry[ManagerAttachment]("attachments", ManagerAttachment)
