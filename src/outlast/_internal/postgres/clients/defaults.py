"""The settings of a workload's libpq clients, and libpq's defaults to compare them with."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from psycopg.conninfo import conninfo_to_dict

from outlast._internal.base.config import WorkloadSpec
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.base import OwnProgram
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.lab.interfaces.base import Cluster, Role
from outlast._internal.lab.interfaces.defaults import DefaultsTable, RenderedSettings
from outlast._internal.lab.routes.registry import route
from outlast._internal.postgres.clients.client_timeouts import with_timeouts
from outlast._internal.postgres.clients.endpoints import endpoints

_TIMEOUTS: Final = {
    "query_timeout": "0",
    "connect_timeout": "0",
    "tcp_user_timeout": "0",
    "keepalives_idle": "",
    "keepalives_interval": "",
    "keepalives_count": "",
}
LIBPQ: Final = DefaultsTable(
    "clients",
    {**_TIMEOUTS, "gssencmode": "prefer"},
    tuple(_TIMEOUTS),
    "host|hostaddr|port|dbname|user|passfile|service|options|application_name|target_session_attrs|ssl.*",
)
"""libpq's defaults. ``query_timeout`` is not a libpq option: it is the client's own deadline for a reply."""

_LIBPQ_NAMES: Final = {"connect": "connect_timeout", "query": "query_timeout"}


def rendered_on_route(cluster: Cluster, workload: WorkloadSpec, kind: str) -> RenderedSettings:
    """Return the settings of a workload's libpq clients if they reach the primary through ``kind``, e.g. haproxy."""
    return rendered_clients(workload, route(cluster, kind, Role.PRIMARY).dsn)


def rendered_clients(workload: WorkloadSpec, dsn: str) -> RenderedSettings:
    """Return the settings of a workload's libpq clients that connect with ``dsn``."""
    config = with_timeouts(WorkerConfig(workload.name, "", dsn, 1), workload.timeouts)
    # An external program gets its settings through libpq's environment variables. Of the timeouts, only
    # connect_timeout has such a variable.
    if isinstance(WORKLOADS[workload.name], OwnProgram):
        values = {"connect_timeout": str(conninfo_to_dict(config.dsn).get("connect_timeout", 0))}
    else:
        options = conninfo_to_dict(endpoints(config).hosts[0].conninfo.decode())
        values = {name: str(value) for name, value in options.items() if name != "client_encoding"}
        values["connect_timeout"] = f"{config.connect_timeout_s:g}s"
        values["query_timeout"] = f"{config.query_timeout_s:g}s"
        values["tcp_user_timeout"] += "ms"
    stated = {_LIBPQ_NAMES.get(name, name) for name in workload.timeouts}
    return RenderedSettings(replace(LIBPQ, program=f"clients ({workload.name})"), values, stated)
