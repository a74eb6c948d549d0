"""Runs PgBouncer on its own host in front of HAProxy, by default in transaction pooling mode.

An idle client's connection survives a failover, but an open transaction does not. A statement that was prepared on
one server connection may not exist on the next, so clients on this route do not use prepared statements.
Source: PgBouncer's manual, "Features".
"""

from __future__ import annotations

import contextlib
import re
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, ServiceSpec
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.files import last_lines
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts import certificates
from outlast._internal.lab.hosts.base import Program, PublishedPort
from outlast._internal.lab.interfaces.base import Cluster, OutageModel, Role, RouteView
from outlast._internal.lab.interfaces.on_demand import on_demand
from outlast._internal.lab.interfaces.programs import missing, program
from outlast._internal.lab.interfaces.service import Service
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.lab.routes.base import services_of
from outlast._internal.postgres.routes.connection import view
from outlast._internal.postgres.routes.haproxy import COVERED_DELAY_S, READ_PORT, WRITE_PORT, HaproxyRoute
from outlast._internal.postgres.section import PGBOUNCER_SECTION
from outlast._internal.postgres.servers.bootstrap import identifier
from outlast._internal.postgres.servers.route_health import answers_query
from outlast._internal.postgres.servers.seed import POSTGRES_UID
from outlast._internal.postgres.servers.settings import text

CLIENT_PORT: Final = 6432
READ_SUFFIX: Final = "_read"
PROCESS: Final = "pgbouncer"
START_TIMEOUT_S: Final = 10.0
ANSWER_TIMEOUT_S: Final = 5.0
LOOK_TIMEOUT_S: Final = 1.0
_TLS: Final = {
    "client_tls_sslmode": "require",
    "client_tls_cert_file": certificates.HOST_PEM,
    "client_tls_key_file": certificates.HOST_PEM,
    "client_tls_ca_file": certificates.TRUSTED,  # PgBouncer verifies any client certificate against this CA.
    "server_tls_sslmode": "verify-full",
    "server_tls_ca_file": certificates.TRUSTED,
}
_WIRING: Final = ("listen_addr", "listen_port", "unix_socket_dir", "auth_type", "auth_file")
_REFUSED: Final = re.compile(r"unknown parameter: pgbouncer/(\S+)|invalid value \".*\" for parameter (\S+)")


class PgbouncerRoute:
    """How clients connect through PgBouncer. Reads use a separate database name, with the suffix ``_read``."""

    kind = "pgbouncer"
    services: tuple[str, ...] = ("haproxy", "pgbouncer")
    prepared = False

    def delay(self, spec: ClusterSpec) -> OutageModel | None:
        """Return the failover delay of the HAProxy behind PgBouncer, plus PgBouncer's wait after a failed login."""
        checks = HaproxyRoute().delay(spec)
        retry = text(PGBOUNCER_SECTION.of(spec).get("server_login_retry", 0))
        retry_s = float(retry) if re.fullmatch(r"\d+(\.\d*)?", retry) else 0
        if retry_s <= COVERED_DELAY_S:
            return checks
        reason = f"{retry_s:g} s for PgBouncer's server_login_retry"
        if checks is None:
            return OutageModel(retry_s, reason)
        return OutageModel(checks.outage_s + retry_s, f"{checks.reason} + {reason}")

    def views(self, spec: ClusterSpec, published: Mapping[str, PublishedPort]) -> tuple[RouteView, ...]:
        """Return the connection details for the primary and for the standbys. Both use the same PgBouncer port."""
        services = services_of(spec, self.kind)
        if not services or not services_of(spec, "haproxy"):
            return ()
        hosts = [(service.address, CLIENT_PORT) for service in services]
        port = published.get(services[0].name)
        return (
            view(self.kind, Role.PRIMARY, hosts, spec, port),
            view(self.kind, Role.STANDBY, hosts, spec, port, spec.database + READ_SUFFIX),
        )


class PgbouncerService(Service):
    """The PgBouncer service."""

    kind = "pgbouncer"
    role = Role.BALANCER
    ports: Mapping[str, int] = {"": CLIENT_PORT}
    processes: tuple[str, ...] = (PROCESS,)
    logs: Mapping[str, str] = {"pgbouncer": "log/pgbouncer.log"}
    config_file_patterns = ("pgbouncer.ini",)
    rendered_settings = on_demand(".defaults:rendered_pgbouncer")
    config_files = on_demand(".export:pgbouncer_files")

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Return why the installed PgBouncer rejects the cluster's settings, or None."""
        own = {name: text(value) for name, value in PGBOUNCER_SECTION.of(spec).items()}
        return next((f"pgbouncer.{name}: {reason}" for name, reason in refusals(own).items()), None)

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Return why PgBouncer cannot run, or None. It must be installed, and needs HAProxy to find the primary."""
        if not services_of(spec, "haproxy"):
            return (
                "PgBouncer connects through HAProxy, but the cluster has none; add {name: haproxy, kind: haproxy} "
                "to services"
            )
        return missing("pgbouncer", image=spec.image)

    async def start(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Start PgBouncer unless it is running, and wait until it accepts connections."""
        host = cluster.lab.hosts[service.name]
        if PROCESS not in {process.name for process in await host.processes() if process.state != "Z"}:
            spec = cluster.spec
            passwords = {spec.user: cluster.credentials.password(spec.user)}
            users = await host.put("userlist.txt", userlist(passwords).encode())
            config = await host.put("pgbouncer.ini", pgbouncer_config(spec, service, str(users)).encode())
            argv = [program("pgbouncer", host.image), str(config)]
            await host.spawn(Program(PROCESS, argv, self.logs["pgbouncer"], uid=POSTGRES_UID))

        # Test only the TCP connection. A query would need the port to be forwarded out of the lab, which has not
        # happened yet.
        async def deaf() -> str:
            try:
                (await cluster.lab.dial(service.address, CLIENT_PORT, LOOK_TIMEOUT_S)).close()
            except OSError:
                return "PgBouncer is not accepting connections"
            return ""

        try:
            await wait_for(deaf, START_TIMEOUT_S, f"{service.name} to become ready")
        except ClusterError as error:
            said = last_lines(host.folder / self.logs["pgbouncer"])
            raise ClusterError(error.message + (f"\n{said}" if said else "")) from error

    async def is_healthy(self, cluster: Cluster, service: ServiceSpec) -> bool:
        """Return whether a query through PgBouncer succeeds, on the primary or else on a standby."""
        database = cluster.spec.database
        return await answers_query(
            cluster, [(service.name, database), (service.name, database + READ_SUFFIX)]
        )


def pgbouncer_config(spec: ClusterSpec, service: ServiceSpec, users: str) -> str:
    """Return pgbouncer.ini. ``users`` is the path of the ``auth_file``."""
    hosts = ",".join(balancer.address for balancer in services_of(spec, "haproxy"))
    settings = {
        "pool_mode": "transaction",
        "max_client_conn": "1000",
        "default_pool_size": "20",
        "server_connect_timeout": "3",
        "server_login_retry": "0.2",
        "query_wait_timeout": "20",
        "tcp_user_timeout": "3000",
        "ignore_startup_parameters": "extra_float_digits,options",
        "log_connections": "0",
        "log_disconnections": "0",
        **(_TLS if spec.tls else {}),
        **{name: text(value) for name, value in PGBOUNCER_SECTION.of(spec).items()},
        "listen_addr": service.address,
        "listen_port": str(CLIENT_PORT),
        "unix_socket_dir": "",
        "auth_type": "scram-sha-256",
        "auth_file": users,
    }
    lines = "\n".join(f"{name} = {value}" for name, value in settings.items())
    return f"""[databases]
{spec.database}{READ_SUFFIX} = host={hosts} port={READ_PORT} dbname={spec.database}
* = host={hosts} port={WRITE_PORT}
[pgbouncer]
{lines}
"""


def refusals(parameters: Mapping[str, str]) -> dict[str, str]:
    """Return the error for each rejected setting, by name.

    The settings that Outlast manages are always rejected. The others are checked only if PgBouncer is installed.

    PgBouncer has no option to check a configuration, so this function starts PgBouncer with nowhere to listen.
    PgBouncer then parses the file and exits.
    """
    if wired := {
        name: "cannot be set: Outlast manages PgBouncer's listen address and authentication"
        for name in parameters
        if name in _WIRING
    }:
        return wired | refusals({name: value for name, value in parameters.items() if name not in wired})
    if not parameters or missing("pgbouncer"):
        return {}
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "pgbouncer.ini")
        nowhere = {**parameters, "listen_addr": "", "unix_socket_dir": ""}
        text = "".join(f"{name} = {value}\n" for name, value in nowhere.items())
        file.write_text(f"[databases]\n[pgbouncer]\n{text}")
        with contextlib.suppress(OSError, subprocess.TimeoutExpired):
            done = subprocess.run(
                [program("pgbouncer"), str(file)],
                capture_output=True,
                text=True,
                errors="replace",
                timeout=scaled(ANSWER_TIMEOUT_S),
                check=False,
            )
            matches = [_REFUSED.search(line) for line in done.stderr.splitlines()]
            said = {(match[1] or match[2]): match[0] for match in reversed(matches) if match is not None}
            if refused := {
                name: f"PgBouncer reports: {text}" for name, text in said.items() if name in parameters
            }:
                # PgBouncer stops at the first setting that it rejects, so check the rest again.
                return refused | refusals(
                    {name: value for name, value in parameters.items() if name not in refused}
                )
    return {}


def userlist(passwords: Mapping[str, str]) -> str:
    """Return the contents of PgBouncer's ``auth_file``.

    The passwords are in plain text, because PgBouncer also uses them to log in to the servers.
    """
    return "".join(f"{identifier(user)} {identifier(word)}\n" for user, word in passwords.items())
