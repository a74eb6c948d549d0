"""Every setting in which a run's lab and clients differ from the defaults of the real programs."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import replace
from importlib import import_module
from typing import Final

from psycopg.conninfo import conninfo_to_dict

from outlast.clusters.system_registry import is_external
from outlast.clusters.versions import postgres_version
from outlast.config import ClusterSpec, WorkloadSpec
from outlast.history.differences import SettingDifference
from outlast.plugins.postgres.clients.client_timeouts import with_timeouts
from outlast.plugins.postgres.clients.endpoints import endpoints
from outlast.plugins.postgres.routes.defaults import rendered_service
from outlast.plugins.postgres.servers.defaults import rendered_backup
from outlast.routes.registry import route
from outlast.run.prepare import PreparedDrill
from outlast.systems.base import Cluster, Role
from outlast.systems.defaults import DefaultsTable, RenderedSettings
from outlast.workloads import WORKLOADS
from outlast.workloads.base import OwnProgram, ProgramKit
from outlast.workloads.config import WorkerConfig
from outlast.workloads.protocol_client import Routed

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
"""query_timeout is the client's own deadline for an answer, which libpq does not have."""

_LIBPQ_NAMES: Final = {"connect": "connect_timeout", "query": "query_timeout"}


def differences(cluster: Cluster, prepared: PreparedDrill) -> list[SettingDifference]:
    """Return the differences of a run, program by program. Of an attached cluster, only the clients' are known."""
    rendered = [] if is_external(cluster.spec) else rendered_cluster(cluster.spec, cluster.lab.hosts)
    for workload in prepared.drill.workloads():
        if not isinstance(WORKLOADS[workload.name], Routed | ProgramKit):
            rendered.append(rendered_clients(workload, route(cluster, prepared.route, Role.PRIMARY).dsn))
    return all_differences(rendered)


def all_differences(rendered: Iterable[RenderedSettings]) -> list[SettingDifference]:
    """Return the differences of several programs; those that two services of one kind share come once."""
    return list(dict.fromkeys(found for settings in rendered for found in settings.differences()))


def rendered_cluster(spec: ClusterSpec, running: Collection[str]) -> list[RenderedSettings]:
    """Return what a lab tells each of its programs. running: the members that have a host."""
    major = int(re.split(r"\D", postgres_version(spec) or "0")[0])
    rendered: list[RenderedSettings] = import_module(f"outlast.plugins.{spec.system}.defaults").rendered(
        spec, major
    )
    for service in spec.services:
        rendered += rendered_service(spec, service) if service.name in running else []
    return [*rendered, rendered_backup(spec)] if spec.backup else rendered


def rendered_clients(workload: WorkloadSpec, dsn: str) -> RenderedSettings:
    """Return the settings of a workload's libpq clients, which connect by dsn."""
    config = with_timeouts(WorkerConfig(workload.name, "", dsn, 1), workload.timeouts)
    if isinstance(WORKLOADS[workload.name], OwnProgram):  # the only timeout that has an environment variable
        values = {"connect_timeout": str(conninfo_to_dict(config.dsn).get("connect_timeout", 0))}
    else:
        options = conninfo_to_dict(endpoints(config).hosts[0].conninfo.decode())
        values = {name: str(value) for name, value in options.items()}
        values["connect_timeout"] = f"{config.connect_timeout_s:g}s"
        values["query_timeout"] = f"{config.query_timeout_s:g}s"
        values["tcp_user_timeout"] += "ms"
    stated = {_LIBPQ_NAMES.get(name, name) for name in workload.timeouts}
    return RenderedSettings(replace(LIBPQ, program=f"clients ({workload.name})"), values, stated)
