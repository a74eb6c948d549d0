"""A handle for an existing PostgreSQL cluster. It supports queries, but not fault injection."""

from __future__ import annotations

import os
from dataclasses import replace
from types import TracebackType
from typing import Any, NoReturn

import psycopg
from psycopg.conninfo import conninfo_to_dict

from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.frontends.api.base import ClusterHandle, Limits
from outlast._internal.frontends.api.connection_info import ConnectionInfo
from outlast._internal.frontends.api.loop_thread import LoopThread
from outlast._internal.lab.interfaces.base import ClusterView, Role
from outlast._internal.postgres.servers.dsn import per_host
from outlast._internal.postgres.servers.foreign_cluster import HIDDEN, as_view, inspect_cluster
from outlast._internal.postgres.servers.remote_probe import defaults
from outlast._internal.postgres.servers.views import Connection

FAILOVER_S = 60.0
_OWN = ("host", "hostaddr", "port", "dbname", "user", "passfile", "target_session_attrs")


class DsnCluster(ClusterHandle):
    """A cluster specified by a libpq connection string, which may list several hosts but no password."""

    def __init__(self, dsn: str, limits: Limits) -> None:
        super().__init__(LoopThread(), "the cluster", limits)
        try:
            given = {key: str(value) for key, value in conninfo_to_dict(dsn).items()}
            settings = _with_environment(given)
            hosts = per_host(settings)
        except (psycopg.Error, ValueError) as error:
            self._runner.close()
            raise ConfigError(f"invalid connection string: {error}", key="dsn") from error
        if "password" in given:
            self._runner.close()
            raise ConfigError(
                "must not contain a password",
                key="dsn",
                hint="put the password in a password file such as ~/.pgpass",
            )
        self._dsn = dsn
        servers: dict[str, tuple[str, int]] = {}
        hostaddrs = {}
        for server in hosts:
            address, port = server.get("hostaddr", ""), server.get("port", "5432")
            host = server.get("host") or address or "localhost"
            name = f"{host}:{port}"
            if address:
                if name in servers:  # several addresses may share the host name of one certificate
                    name = f"{address}:{port}"
                hostaddrs[name] = address
            servers[name] = (host, int(port))
        self._endpoints = ConnectionInfo(
            servers,
            settings.get("dbname", settings["user"]),
            settings["user"],
            given.get("passfile"),
            {key: value for key, value in given.items() if key not in _OWN},
            hostaddrs=hostaddrs,
        )

    def __enter__(self) -> DsnCluster:
        self.view()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 trace: TracebackType | None) -> None:  # fmt: skip
        self._runner.close()

    @property
    def endpoints(self) -> ConnectionInfo:
        """The addresses of the servers."""
        return replace(self._endpoints, database=self.database_override or self._endpoints.database)

    @property
    def failover_timeout_s(self) -> float:
        """``Limits.failover_s``, or else a fixed default, because this cluster's own timeouts are unknown."""
        return self.limits.failover_s or FAILOVER_S

    def assert_lag(self, limit_s: float | None = None) -> None:
        """Assert that no replay lag exceeds ``limit_s`` seconds. The default is ``Limits.lag_s``.

        This also fails if a standby is disconnected, or if the DSN omits one and the user lacks ``pg_monitor``.
        """
        super().assert_lag(limit_s)
        standbys = [
            node for node in self._runner.run(inspect_cluster(self._dsn)).nodes if node.role is Role.STANDBY
        ]
        hidden_rows = [node for node in standbys if not node.port and node.state == HIDDEN]
        without_row = [node for node in standbys if node.port and node.slot_active is None]
        if len(hidden_rows) > len(without_row):
            raise AssertionError(
                "replay lag is unknown, because a standby is hidden from this user; "
                "grant it the pg_monitor role, or list every standby in the connection string"
            )

    async def _view(self) -> ClusterView:
        return as_view(await inspect_cluster(self._dsn))

    async def _connect(self, database: str | None = None) -> Connection:
        return await self._connect_as_client(database)

    def _refuse(self, *_: Any, **__: Any) -> NoReturn:
        raise UnavailableError(
            "faults, switchovers and workloads are not allowed on a cluster that Outlast did not create",
            hint="omit the hosts and the DSN to get a new cluster, or select a running lab with --ha-lab",
        )

    inject = switchover = failover = restart = history = logs = _refuse


def _with_environment(given: dict[str, str]) -> dict[str, str]:
    """Complete libpq parameters from their service and the environment. The default user is ``postgres``."""
    settings = defaults(given.get("service"))
    if "service" not in settings and not os.environ.get("PGUSER"):
        settings.pop("user", None)  # this is only the operating system's user
    return {"user": "postgres", **settings, **given}
