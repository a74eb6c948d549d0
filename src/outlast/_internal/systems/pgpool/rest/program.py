"""The program that serves a balancer's REST API on the balancer's host. argv[1] is the host's directory.

Its configuration file (mode 0600) holds the password and the secret that signs tokens. The secret is
regenerated each time the file is written, and takes effect when the program next starts. Anyone who can reach
the port can send requests, so the program runs with no more privileges than Pgpool-II.
"""

from __future__ import annotations

import asyncio
import json
import secrets
import sys
from collections.abc import Mapping
from ipaddress import IPv4Network
from pathlib import Path
from typing import Final

from outlast._internal.base import extras
from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import OutlastError
from outlast._internal.lab.hosts import certificates
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.hosts.runtimes import host_here
from outlast._internal.lab.interfaces.builds import program_of
from outlast._internal.postgres.servers.seed import POSTGRES_UID
from outlast._internal.systems.pgpool import agent_protocol, settings
from outlast._internal.systems.pgpool.balancer import BalancerProcess
from outlast._internal.systems.pgpool.pcp import Pcp
from outlast._internal.systems.pgpool.releases import release_of
from outlast._internal.systems.pgpool.rest.balancer import ServerState
from outlast._internal.systems.pgpool.section import PGPOOL

PROCESS: Final = "rest"
LOG: Final = "log/rest.log"
CONFIG: Final = "rest.json"
REST_USER: Final = "admin"
STATE_TIMEOUT_S: Final = 4.0
CLIENTS_MAX: Final = 64
IDLE_S: Final = 5


def unavailable() -> str | None:
    """Return why the API cannot be served on this machine, or None if it can."""
    error = extras.missing("web")
    return None if error is None else error.reason


async def write_config(host: Host, spec: ClusterSpec, password: str) -> None:
    """Write the program's configuration file, with a new secret for signing tokens."""
    document = {
        "address": host.address,
        "program": program_of(spec, settings.SERVICE),
        "user": REST_USER,
        "password": password,
        "secret": secrets.token_urlsafe(48),
        "version": ".".join(map(str, release_of(spec))),
    }
    if PGPOOL.of(spec).get(settings.REST_AUTH) == "local":
        document["lab_network"] = spec.subnet
    await host.put(CONFIG, json.dumps(document).encode())


async def start(host: Host) -> None:
    """Start the program on a balancer's host, unless it is already running."""
    if any(process.name == PROCESS and process.state != "Z" for process in await host.processes()):
        return
    argv = ["outlast._internal.systems.pgpool.rest.program:main", str(host.folder)]
    await host.spawn(Program(PROCESS, argv, LOG, uid=POSTGRES_UID, module=True))


class AgentServers:
    """Queries the PostgreSQL servers behind a balancer, through Outlast's agent on each node."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def names(self) -> Mapping[int, str]:
        """Return the name of each backend, by number."""
        return {
            int(number): node["name"]
            for number, node in agent_protocol.read_config(self._folder)["nodes"].items()
        }

    async def states(self) -> Mapping[int, ServerState]:
        """Return the state of each server that responds, by backend number. The servers are queried concurrently."""
        nodes = agent_protocol.read_config(self._folder)["nodes"]
        numbers = {node["address"]: int(number) for number, node in nodes.items()}
        answers = await asyncio.to_thread(
            agent_protocol.call_agents, self._folder, list(numbers), {"do": "state"}, STATE_TIMEOUT_S
        )
        return {
            numbers[address]: ServerState(True, not said["in_recovery"], said["timeline"], said["lsn"])
            for address, said in answers.items()
            if said["running"]
        }


async def _serve(folder: Path) -> None:
    import uvicorn

    from outlast._internal.systems.pgpool.rest.app import Login, make_app
    from outlast._internal.systems.pgpool.rest.balancer import Balancer

    config = json.loads((folder / CONFIG).read_text())
    host = host_here(folder, config["address"])
    process = BalancerProcess(host, config["program"])
    balancer = Balancer(host.name, Pcp(host), AgentServers(folder), process, config.get("version"))
    lab_network = IPv4Network(config["lab_network"]) if "lab_network" in config else None
    app = make_app(balancer, Login(config["user"], config["password"], config["secret"], lab_network))
    served = uvicorn.Config(
        app,
        host=config["address"],
        port=settings.REST_PORT,
        ssl_certfile=folder / certificates.HOST_PEM if certificates.has_tls(folder) else None,
        log_level="warning",
        access_log=False,
        server_header=False,
        proxy_headers=False,
        limit_concurrency=CLIENTS_MAX,
        timeout_keep_alive=IDLE_S,
    )
    await uvicorn.Server(served).serve()


def main() -> int:
    """Serve the API until the process is stopped, and return the exit code."""
    try:
        asyncio.run(_serve(Path(sys.argv[1])))
    except (OutlastError, OSError, KeyError, ValueError) as error:
        print(f"{type(error).__name__}: {error}", flush=True)
        return 1
    return 0
