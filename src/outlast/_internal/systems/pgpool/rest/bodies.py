"""The request and response bodies of the REST API. The computed fields are those of pgBalancer's API."""

from __future__ import annotations

from typing import Literal

from pydantic import BaseModel, ConfigDict, Field, computed_field


class _Strict(BaseModel):
    model_config = ConfigDict(extra="forbid", strict=True)


class LoginCredentials(_Strict):
    """The user name and password for a login."""

    username: str = Field(max_length=128)
    password: str = Field(max_length=1024)


class Stop(_Strict):
    """The shutdown mode: smart waits for clients, while fast and immediate both terminate their sessions."""

    mode: Literal["smart", "fast", "immediate"] = "fast"


class Token(BaseModel):
    """An access token and its lifetime."""

    access_token: str
    token_type: Literal["bearer"] = "bearer"
    expires_in: int

    @computed_field
    def token(self) -> str:
        """Repeat ``access_token``."""
        return self.access_token


class Error(BaseModel):
    """An error message, with an optional hint on how to fix the problem."""

    error: str
    hint: str | None = None


class BackendNode(BaseModel):
    """A backend node. Pgpool-II reports status and role. The server reports running, writable, timeline and lsn."""

    id: int
    name: str
    address: str
    port: int
    status: str
    attached: bool
    role: str
    weight: float
    lag_bytes: int
    running: bool
    writable: bool | None
    timeline: int | None
    lsn: str | None

    @computed_field
    def host(self) -> str:
        """Repeat ``address``."""
        return self.address

    @computed_field
    def replication_lag(self) -> int:
        """Repeat ``lag_bytes``."""
        return self.lag_bytes


class Status(BaseModel):
    """The status of the balancer. ``primary`` is null unless exactly one node accepts writes."""

    balancer: str
    running: bool
    primary: int | None
    nodes: list[BackendNode]
    processes: int | None
    load_balance_mode: str | None
    version: str | None = None
    uptime: int | None = Field(default=None, description="The seconds since Pgpool-II started.")
    connections: int | None = Field(default=None, description="The number of connected clients.")

    @computed_field
    def status(self) -> str:
        """Return "running" or "stopped"."""
        return "running" if self.running else "stopped"

    @computed_field
    def healthy_nodes(self) -> int:
        """Count the nodes that are attached and running."""
        return sum(node.attached and node.running for node in self.nodes)


class Done(BaseModel):
    """A completed operation. ``changed`` is false if there was nothing to do. A log rotation sets ``old_log``."""

    done: str
    changed: bool
    primary: int | None = None
    took_s: float | None = None
    old_log: str | None = None
    node: BackendNode | None = None

    @computed_field
    def message(self) -> str:
        """Describe the outcome."""
        return f"{self.done}: completed" if self.changed else f"{self.done}: nothing to do"


class Nodes(BaseModel):
    """All nodes."""

    nodes: list[BackendNode]


class HealthStats(BaseModel):
    """Health check statistics for each node, with Pgpool-II's field names."""

    nodes: dict[int, dict[str, str]]


class Processes(BaseModel):
    """The child processes that serve clients, with Pgpool-II's field names."""

    processes: list[dict[str, str]]


class Watchdog(BaseModel):
    """The watchdog state. If it is enabled, ``info`` describes its quorum and leader, with Pgpool-II's field names."""

    enabled: bool
    info: dict[str, str]


class WatchdogMembers(Watchdog):
    """The watchdog state and its members. The local instance is listed first."""

    members: list[dict[str, str]]
