"""Runs Debian's prometheus-postgres-exporter once for each node, with its default collectors and Outlast's queries.

The processes run on the same lab host as Outlast's own exporter, not on the nodes, so that a fault on a node does
not take them down. The built-in alerts do not use their metrics, so infrequent scrapes of these processes do not
delay those alerts.

Source: postgres_exporter's README, "Adding new metrics via a config file".
"""

from __future__ import annotations

from functools import partial
from importlib.resources import files
from typing import Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.base.files import last_lines
from outlast._internal.base.former_name import is_former_command
from outlast._internal.lab.hosts.base import Host, Lab, Program
from outlast._internal.lab.interfaces import http
from outlast._internal.lab.interfaces.programs import program
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.monitoring.exporter.config import ExporterConfig
from outlast._internal.monitoring.prometheus import GO_ENV
from outlast._internal.postgres.servers.seed import POSTGRES_UID

PROGRAM: Final = "prometheus-postgres-exporter"
PROCESS: Final = PROGRAM[:15]
FIRST_PORT: Final = 9200
QUERIES_FILE: Final = "queries.yml"
PASSWORD_FILE: Final = "monitor.password"
READY_TIMEOUT_S: Final = 20.0
PROBE_TIMEOUT_S: Final = 2.0


def queries() -> str:
    """Return the text of the custom queries file.

    If Outlast is run by its former name, holdfast, each query is duplicated with the prefix ``holdfast_pg_``.
    """
    text = (files("outlast._internal.monitoring") / "rules" / QUERIES_FILE).read_text()
    return text + text.replace("outlast_pg_", "holdfast_pg_") if is_former_command() else text


async def start_all(host: Host, told: ExporterConfig, running: set[str]) -> None:
    """Start one exporter for each node, on consecutive ports from FIRST_PORT, unless they are already running."""
    path = await host.put(QUERIES_FILE, queries().encode())
    if PROCESS not in running:
        for number, node in enumerate(told.nodes):
            await host.spawn(
                Program(
                    f"pg-exporter:{number}",
                    [
                        program(PROGRAM, host.image),
                        f"--extend.query-path={path}",
                        f"--web.listen-address={host.address}:{FIRST_PORT + number}",
                        "--log.level=error",
                    ],
                    _log(node.name),
                    env={
                        **GO_ENV,
                        "DATA_SOURCE_URI": f"{node.address}:{node.port}/{told.database}"
                        "?sslmode=disable&connect_timeout=2",
                        "DATA_SOURCE_USER": told.user,
                        "DATA_SOURCE_PASS_FILE": str(host.folder / PASSWORD_FILE),
                    },
                    uid=POSTGRES_UID,
                )
            )


async def wait_until_listening(lab: Lab, host: Host, config: ExporterConfig) -> None:
    """Wait until every node's exporter responds. If one does not, raise ClusterError with its log tail."""
    for number, node in enumerate(config.nodes):
        probe = partial(_probe, lab, (host.address, FIRST_PORT + number))
        try:
            await wait_for(probe, READY_TIMEOUT_S, f"{PROGRAM} for {node.name} to respond")
        except ClusterError as error:
            raise ClusterError(f"{error.message}\n{last_lines(host.folder / _log(node.name))}") from error


async def _probe(lab: Lab, at: tuple[str, int]) -> str:
    """Return "" if an exporter serves its start page, or else the error. That page needs no database."""
    try:
        answer = await http.request(lab, at, "GET", "/", timeout_s=PROBE_TIMEOUT_S)
    except OSError as error:
        return f"it is unreachable ({error})"
    return "" if answer.status == 200 else f"HTTP status {answer.status}"


def _log(node: str) -> str:
    return f"log/postgres_exporter-{node}.log"
