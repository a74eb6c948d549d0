"""The contract between the runner and a worker process: one JSON file."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields, replace
from pathlib import Path
from typing import Any, Final

from outlast.errors import ConfigError
from outlast.history._server_names import STARTED_AT
from outlast.units import NS_PER_S

CLIENT_HOST: Final = "client-1"
"""The host of a lab on which workers run."""

WORKER_ENV: Final = {"OPENBLAS_NUM_THREADS": "1"}
"""Added to a worker's environment. Importing numpy otherwise starts a thread for each core, which spins for a while."""


@dataclass(frozen=True, slots=True)
class WorkerConfig:
    """What one worker process does.

    Args:
        name: The worker's name, and that of its recording's directory in ops_folder.
        dsn: Where to connect. For libpq it is a connection string without a password: with several hosts and
            ``target_session_attrs=read-write`` the clients follow the primary. Other protocols usually take
            ``host:port,host:port``.
        clients: How many there are, each with one op open at a time. Client i is process first_process + i of the
            history, and process first_process + clients stands for ops that no client was free to send.
        workload: Its name in ``WORKLOADS``.
        seed: For every random choice.
        rate_per_s: The rate of all clients together (open loop), or None for as fast as possible (closed loop).
        start_ns: The monotonic time of the first op, or 0 to start with the first connection.
        stop_ns: The monotonic time at which sending ends, or 0 to go on until SIGTERM.
        passfile: The path of a libpq password file (mode 0600), or "" to leave that to PGPASSFILE.
        prepared: False behind a pooler that does not carry prepared statements. An op is still one round trip.
        connect_timeout_s: For each host. For libpq, 0 means no timeout here and in the next two.
        query_timeout_s: After this, an op's outcome is unknown and its connection is dropped.
        tcp_user_timeout_s: For data that the peer does not acknowledge.
        retry_min_s: The pause after all hosts have failed. It doubles, with jitter, up to retry_max_s.
        late_max_s: A due op that is not sent within this time is recorded as not sent.
        drain_s: How long open ops may take to finish after the stop.
        pause_s: The pause between two ops of a client in a closed loop.
        level: The isolation level of ops that are transactions, as a drill writes it.
        reads_only: See ``Options``, also for params and epoch_ns.
        argv: The command of a load that is a program. It runs in folder.
        transport: The kind of the route: ``libpq``, or the protocol of a registered client.
        client_config: The path of the client's TLS and SASL properties, or "" for plaintext.
        pinned: Whether the clients stay with the DSN's one address, whichever node leads.
        target: What is written to: a topic, a prefix of keys or a subscriber.
        nodes: The nodes' names by address, for the recording.
        nodes_file: The path of a JSON file with more such names, which is rewritten as nodes are replaced, or "".
        refused: Functions that the servers refuse, which the clients' statements have to do without.
        probe_dsns: The route from each machine of clients, if this worker also probes new connections.
        probe_period_s: The probe's pause after a commit.
        probe_timeout_s: The connect timeout that the user stated, or 0.
        probe_table: Where the probe writes.
    """

    name: str
    ops_folder: str
    dsn: str
    clients: int
    workload: str = "append"
    first_process: int = 0
    seed: int = 0
    rate_per_s: float | None = None
    start_ns: int = 0
    stop_ns: int = 0
    passfile: str = ""
    prepared: bool = True
    connect_timeout_s: float = 2.0
    query_timeout_s: float = 5.0
    tcp_user_timeout_s: float = 3.0
    retry_min_s: float = 0.05
    retry_max_s: float = 0.5
    late_max_s: float = 0.1
    drain_s: float = 5.0
    pause_s: float = 0.0
    level: str = "read-committed"
    reads_only: bool = False
    params: Mapping[str, Any] = field(default_factory=dict)
    argv: Sequence[str] = ()
    folder: str = ""
    epoch_ns: int = 0
    transport: str = "libpq"
    client_config: str = ""
    pinned: bool = False
    target: str = ""
    nodes: Mapping[str, str] = field(default_factory=dict)
    refused: Sequence[str] = field(default_factory=list)
    nodes_file: str = ""
    probe_dsns: Sequence[str] = field(default_factory=list)
    probe_period_s: float = 1.0
    probe_timeout_s: float = 0.0
    probe_table: str = "outlast_connections"

    @property
    def processes(self) -> int:
        """How many process numbers it takes, from first_process on."""
        return self.clients + 1

    def node_name(self, served_by: str) -> str:
        """Return the name of the node that answered with its name or address. It may read ``nodes_file``.

        An unknown address gives the start time that follows it, from which readers of the recording find the name.
        Taken for a name, the address would look like a second writer.
        """
        if served_by in self.nodes.values():
            return served_by
        address, mark, started = served_by.partition(STARTED_AT)
        unknown = mark + started
        if not self.nodes_file:
            return self.nodes.get(address, unknown if unknown and self.nodes else address)
        try:
            return str(json.loads(Path(self.nodes_file).read_text(encoding="utf-8")).get(address, unknown))
        except (OSError, ValueError):
            return unknown

    def password(self, user: str) -> str:
        """Return the password of one of the lab's users, from ``passfile``. Raises ConfigError if it has none."""
        lines = Path(self.passfile).read_text(encoding="utf-8").splitlines() if self.passfile else []
        for line in lines:
            parts = [re.sub(r"\\(.)", r"\1", part) for part in re.findall(r"(?:\\.|[^:\\])+", line)]
            if parts[3:-1] == [user]:
                return str(parts[4])
        raise ConfigError(f"the cluster has no password for the user {user}")

    def write(self, path: Path) -> None:
        """Write the config as JSON. Raises OSError."""
        path.write_text(json.dumps(asdict(self), indent=1) + "\n", encoding="utf-8")

    @classmethod
    def read(cls, path: Path) -> WorkerConfig:
        """Return the config in a file. Raises ConfigError naming file and key."""
        try:
            stored = json.loads(path.read_text(encoding="utf-8"))
        except (OSError, ValueError) as error:
            raise ConfigError(f"cannot read the file: {error}", file=str(path)) from error
        if not isinstance(stored, dict):
            raise ConfigError("not a worker configuration file", file=str(path))
        known = {field.name for field in fields(cls)}
        for key in stored.keys() - known:
            raise ConfigError("unknown key in the worker configuration", file=str(path), key=key)
        for key in ("name", "ops_folder", "dsn", "clients"):
            if key not in stored:
                raise ConfigError("required key is missing", file=str(path), key=key)
        return cls(**{**stored, "argv": tuple(stored.get("argv", ()))})


def split(config: WorkerConfig, workers: int) -> tuple[WorkerConfig, ...]:
    """Return configs that share one load between worker processes, named ``name-0``, ``name-1`` …

    Clients and rate are divided; the due times of the workers interleave. workers: at most as many as clients.
    """
    workers = max(1, min(workers, config.clients))
    first, parts = config.first_process, []
    for number in range(workers):
        clients = config.clients // workers + (number < config.clients % workers)
        part = replace(
            config,
            name=f"{config.name}-{number}",
            clients=clients,
            first_process=first,
            seed=config.seed + number,
        )
        if config.rate_per_s is not None:
            phase_ns = int(number * NS_PER_S / config.rate_per_s)
            start_ns = config.start_ns + phase_ns if config.start_ns else 0
            part = replace(part, rate_per_s=config.rate_per_s / workers, start_ns=start_ns)
        parts.append(part)
        first += part.processes
    return tuple(parts)
