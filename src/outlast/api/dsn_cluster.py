"""A handle for an existing PostgreSQL cluster. It supports queries, but not fault injection."""

from __future__ import annotations

from dataclasses import replace
from types import TracebackType
from typing import Any, NoReturn

import psycopg
from psycopg.conninfo import conninfo_to_dict

from outlast.api.base import ClusterHandle, Limits
from outlast.api.connection_info import ConnectionInfo
from outlast.api.loop_thread import LoopThread
from outlast.errors import ConfigError, UnavailableError
from outlast.plugins.postgres.servers.dsn import per_host
from outlast.plugins.postgres.servers.foreign_cluster import as_view, look
from outlast.plugins.postgres.servers.views import Connection
from outlast.systems.base import ClusterView

FAILOVER_S = 60.0
_OWN = ("host", "hostaddr", "port", "dbname", "user", "passfile", "target_session_attrs")


class DsnCluster(ClusterHandle):
    """A cluster specified by a libpq connection string, which may list several hosts but no password."""

    def __init__(self, dsn: str, limits: Limits) -> None:
        super().__init__(LoopThread(), "the cluster", limits)
        try:
            given = {key: str(value) for key, value in conninfo_to_dict(dsn).items()}
            hosts = per_host(given)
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
        self._endpoints = ConnectionInfo(
            {
                f"{host.get('host', host.get('hostaddr', ''))}:{host.get('port', '5432')}": (
                    host.get("host", host.get("hostaddr", "")),
                    int(host.get("port", "5432")),
                )
                for host in hosts
            },
            given.get("dbname", given.get("user", "postgres")),
            given.get("user", "postgres"),
            given.get("passfile"),
            {key: value for key, value in given.items() if key not in _OWN},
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
        return replace(self._endpoints, database=self._database or self._endpoints.database)

    @property
    def failover_timeout_s(self) -> float:
        """``Limits.failover_s``, or else a fixed default, because this cluster's own timeouts are unknown."""
        return self.limits.failover_s or FAILOVER_S

    async def _view(self) -> ClusterView:
        return as_view(await look(self._dsn))

    async def _connect(self, database: str | None = None) -> Connection:
        return await self._connect_as_client(database)

    def _refuse(self, *_: Any, **__: Any) -> NoReturn:
        raise UnavailableError(
            "faults, switchovers and workloads are not allowed on a cluster that Outlast did not create",
            hint="omit the hosts and the DSN to get a new cluster, or select a running lab with --ha-lab",
        )

    inject = switchover = failover = restart = history = logs = _refuse
