"""Splits a libpq connection string into one string for each host, so that each host has its own timeout.

libpq tries the hosts in a string in order, but its non-blocking interface leaves ``connect_timeout`` to the
caller. A host that drops packets would therefore block all of the others.
"""

from __future__ import annotations

import math
from dataclasses import dataclass

from psycopg import OperationalError, ProgrammingError
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.servers.dsn import per_host

_FOLLOWING = ("read-write", "primary")


@dataclass(frozen=True, slots=True)
class ServerEndpoint:
    """One server to try. ``name`` is its ``host:port``, and ``conninfo`` is a connection string for it alone."""

    name: str
    conninfo: bytes


@dataclass(frozen=True, slots=True)
class ServerEndpoints:
    """The servers that a worker's clients may connect to. ``follows`` is whether the clients require the primary."""

    hosts: tuple[ServerEndpoint, ...]
    follows: bool


def endpoints(config: WorkerConfig) -> ServerEndpoints:
    """Return the servers in config.dsn, in order. Raises ConfigError if it is invalid or contains a password."""
    try:
        given = {key: str(value) for key, value in conninfo_to_dict(config.dsn).items() if value is not None}
    except (ProgrammingError, OperationalError) as error:
        raise ConfigError(f"invalid connection string: {str(error).strip()}", key="dsn") from error
    if "password" in given:
        raise ConfigError(
            "must not contain a password",
            key="dsn",
            hint="store the password in a file with mode 0600, and set passfile to its path",
        )
    try:
        hosts = per_host(given)
    except ValueError as error:
        raise ConfigError(str(error), key="dsn") from error
    common = {
        "application_name": "outlast",
        "client_encoding": "",  # Use the database's encoding, regardless of PGCLIENTENCODING.
        "gssencmode": "disable",
        "tcp_user_timeout": str(math.ceil(config.tcp_user_timeout_s * 1000)),
        **({"passfile": config.passfile} if config.passfile else {}),
    }
    servers = []
    for host in hosts:
        name = f"{host.get('host') or host.get('hostaddr') or 'local'}:{host.get('port', '5432')}"
        # The workload's queries read ``outlast.node`` to identify the server. A server that Outlast did not configure
        # lacks that setting, so set it for the session.
        if name in config.nodes and host.get("options"):
            host["options"] += f" -c outlast.node={config.nodes[name]}"
        servers.append(ServerEndpoint(name, make_conninfo("", **{**common, **host}).encode()))
    return ServerEndpoints(tuple(servers), given.get("target_session_attrs") in _FOLLOWING)
