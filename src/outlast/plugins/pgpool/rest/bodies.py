"""The bodies of the REST API's requests and answers."""

from __future__ import annotations

from typing import Literal

from pydantic import BaseModel, ConfigDict, Field


class _Strict(BaseModel):
    model_config = ConfigDict(extra="forbid", strict=True)


class LoginCredentials(_Strict):
    """Of a login."""

    username: str = Field(max_length=128)
    password: str = Field(max_length=1024)


class Stop(_Strict):
    """How to end: smart waits for clients, fast ends their sessions, immediate does not clean up."""

    mode: Literal["smart", "fast", "immediate"] = "fast"


class Token(BaseModel):
    """A token and how long it is good for."""

    access_token: str
    token_type: Literal["bearer"] = "bearer"
    expires_in: int


class Error(BaseModel):
    """What was wrong, and what to do about it where there is something to do."""

    error: str
    hint: str | None = None


class BackendNode(BaseModel):
    """A node. status, role: Pgpool-II's word; running, writable, timeline, lsn: its server's own."""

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


class Status(BaseModel):
    """The balancer as a whole. primary: the one node that takes writes, null when there is none or several."""

    balancer: str
    running: bool
    primary: int | None
    nodes: list[BackendNode]
    processes: int | None
    load_balance_mode: str | None


class Done(BaseModel):
    """An act that was done and seen to be. changed: false when it was so already. old_log: of a rotation."""

    done: str
    changed: bool
    primary: int | None = None
    took_s: float | None = None
    old_log: str | None = None
    node: BackendNode | None = None


class Nodes(BaseModel):
    """All nodes."""

    nodes: list[BackendNode]


class HealthStats(BaseModel):
    """Figures of the health checks by node, named as Pgpool-II names them."""

    nodes: dict[int, dict[str, str]]


class Processes(BaseModel):
    """What serves clients, field by field as Pgpool-II names them."""

    processes: list[dict[str, str]]


class Watchdog(BaseModel):
    """The watchdog. info: what it says of its quorum and leader while it is on, as Pgpool-II names them."""

    enabled: bool
    info: dict[str, str]


class WatchdogMembers(Watchdog):
    """The same with each of its members, this one first."""

    members: list[dict[str, str]]
