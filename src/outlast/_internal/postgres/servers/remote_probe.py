"""Reads the state of the PostgreSQL servers that a connection string names. Outlast does not run these servers."""

from __future__ import annotations

import asyncio
import ipaddress
import os
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast._internal.base.errors import ConfigError
from outlast._internal.lab.interfaces.patience import probing
from outlast._internal.postgres.servers.any_encoding import open_connection
from outlast._internal.postgres.servers.dsn import per_host
from outlast._internal.postgres.servers.inspection import Survey, survey
from outlast._internal.postgres.servers.writable import WriteWatch

CONNECT_TIMEOUT_S: Final = 3
LOOK_TIMEOUT_S: Final = 10.0
SERVERS_MAX: Final = 32


@dataclass(frozen=True, slots=True)
class ProbedServer:
    """The result of probing a server.

    Attributes:
        survey: The server's state, or None if the probe failed.
        error: Why the probe failed.
        name: The caller's name for the server, or "".
        write_obstacle: Why the server is not writable, or "" if it is or if that was not checked.
    """

    host: str
    port: int
    survey: Survey | None
    error: str = ""
    name: str = ""
    write_obstacle: str = ""

    @property
    def place(self) -> str:
        """The server's ``host:port``."""
        return f"{self.host}:{self.port}"


def servers_of(dsn: str, key: str = "--dsn") -> list[dict[str, str]]:
    """Return one set of connection parameters for each host in a connection string or in its libpq service.

    Args:
        key: The option or setting that the string came from, for error messages.

    Raises:
        ConfigError: The string is invalid or contains a password. The message never includes the string itself.
    """
    try:
        given = {key: str(value) for key, value in conninfo_to_dict(dsn).items() if value is not None}
    except UnicodeError:
        raise ConfigError("must be valid UTF-8", key=key) from None
    except psycopg.Error:
        hint = "use `host=A,B port=5432 dbname=postgres user=U` or `postgresql://U@A,B/postgres`"
        raise ConfigError("not a valid libpq connection string", key=key, hint=hint) from None
    if "password" in given:
        raise ConfigError(
            "must not contain a password, because other users of this machine could read it",
            key=key,
            hint="put the password in a password file (PGPASSFILE or ~/.pgpass) or in PGPASSWORD",
        )
    if "sslpassword" in given:
        raise ConfigError(
            "must not contain sslpassword, because other users of this machine could read it",
            key=key,
            hint="put it in a service file (~/.pg_service.conf), and name that service instead",
        )
    for name in ("target_session_attrs", "load_balance_hosts"):
        given.pop(name, None)
    usual = defaults(given.get("service"))
    given = {**{name: usual[name] for name in ("host", "port") if name in usual}, **given}
    given.setdefault("host", "" if "hostaddr" in given else "localhost")
    given.setdefault("port", "5432")
    try:
        hosts = per_host(given)
    except ValueError as error:
        raise ConfigError(str(error), key=key) from error
    if len(hosts) > SERVERS_MAX:
        raise ConfigError(f"too many hosts: got {len(hosts)}, but the maximum is {SERVERS_MAX}", key=key)
    for host in hosts:
        if not host.get("port", "").isdecimal():
            raise ConfigError(f"{host.get('port')!r} is not a valid port number", key=key)
        host["host"] = host.get("host") or host.get("hostaddr", "")
    return hosts


def defaults(service: str | None = None) -> dict[str, str]:
    """Return libpq's default parameters, including those from the environment and from ``service``."""
    before = os.environ.get("PGSERVICE")
    if service is not None:
        # get_defaults() takes no arguments, so pass the service name through the environment.
        os.environ["PGSERVICE"] = service
    try:
        options = psycopg.pq.Conninfo.get_defaults()
    finally:
        if service is not None:
            os.environ.pop("PGSERVICE")
            os.environ.update({} if before is None else {"PGSERVICE": before})
    return {option.keyword.decode(): option.val.decode() for option in options if option.val}


async def ask(params: Mapping[str, str], name: str = "", *, checks_writes: bool = False) -> ProbedServer:
    """Probe a server with a timeout. A failure is returned in the result's ``error`` instead of being raised."""
    host, port = params["host"], int(params["port"])
    settings = {
        "application_name": "outlast",
        "tcp_user_timeout": "5000",
        **params,
    }
    try:
        with probing(name or host, CONNECT_TIMEOUT_S) as connect_s:
            async with asyncio.timeout(max(LOOK_TIMEOUT_S, connect_s)):
                settings.setdefault("connect_timeout", str(int(connect_s)))
                connection = await open_connection(make_conninfo("", **settings), prepare_threshold=None)
                try:
                    facts, obstacle = await survey(connection), ""
                    if checks_writes:
                        # A transaction would keep seeing the same statistics.
                        await connection.set_autocommit(True)
                        obstacle = await WriteWatch().check(connection)
                    return ProbedServer(host, port, facts, name=name, write_obstacle=obstacle)
                finally:
                    await connection.close()
    except TimeoutError:
        return ProbedServer(host, port, None, f"no answer within {max(LOOK_TIMEOUT_S, connect_s):g} s", name)
    except (psycopg.Error, OSError) as error:
        return ProbedServer(host, port, None, one_line(error), name)


def is_local(host: str) -> bool:
    """Return whether a host is a Unix socket or a loopback address."""
    if host.startswith("/") or host in ("", "localhost"):
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def one_line(error: Exception) -> str:
    """Return an error's message on one line."""
    return " ".join(str(error).split())
