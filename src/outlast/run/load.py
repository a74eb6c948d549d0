"""Clients of a run: worker processes on hosts of the lab, so that a partition can cut them off too."""

from __future__ import annotations

import contextlib
import errno
import os
import signal
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

import psycopg

from outlast.clock import now_ns
from outlast.config import ClusterSpec, NodeSpec, WorkloadSpec
from outlast.errors import ClusterError, HarnessError, HostError, UnavailableError
from outlast.history.reading import live_counts
from outlast.hosts.attached.local_host import LocalHost
from outlast.hosts.base import Host, Process, Program
from outlast.hosts.state import runs_folder
from outlast.pace import scaled, scaled_deadline_ns
from outlast.plugins.attached.cluster import AttachedCluster
from outlast.plugins.attached.session import node_names, prepare_load
from outlast.plugins.postgres.clients.client_timeouts import check_relayed, with_timeouts
from outlast.plugins.postgres.clients.own_program import CLIENTS as PROGRAM_CLIENTS
from outlast.plugins.postgres.clients.program_files import stage_program
from outlast.plugins.postgres.servers.dsn import multi_host_dsn
from outlast.plugins.postgres.servers.server import last_lines
from outlast.plugins.postgres.servers.settings import POSTGRES_PORT
from outlast.plugins.postgres.servers.views import Connection
from outlast.plugins.postgres.workloads.cdc.load import CdcLoad
from outlast.plugins.postgres.workloads.drivers.load import driver_configs
from outlast.routes.registry import carries_prepared, route
from outlast.run.routed_load import routed_configs
from outlast.systems.base import Cluster, HasServers, Role
from outlast.systems.credentials import PASSFILE
from outlast.workloads import WORKLOADS
from outlast.workloads.base import (
    Consumed,
    NeedsSuperuser,
    OnReadOnly,
    OwnProgram,
    Paced,
    ProgramKit,
    Workload,
    with_defaults,
)
from outlast.workloads.config import WORKER_ENV, WorkerConfig
from outlast.workloads.protocol_client import Routed

CLIENT_HOST: Final = "client-1"
FIRST_ACK_TIMEOUT_S: Final = 20.0
SETUP_TIMEOUT_S: Final = 10.0
STOP_MARGIN_S: Final = 10.0
PACED_LATE_MAX_S: Final = 2.0
"""A workload with a rhythm of its own sends its ops in bursts, so some wait for those before them; like the program
that it stands for, it is late when a commit takes long, and catches up."""

POLL_S: Final = 0.02
USAGE_TIMEOUT_S: Final = 5.0


@dataclass(frozen=True, slots=True)
class _Worker:
    config: WorkerConfig
    process: Process


@dataclass(frozen=True, slots=True)
class Usage:
    """What a program has used: seconds of processor time so far, bytes of resident memory now."""

    cpu_s: float
    rss_bytes: int


class Load:
    """The workers of one run. ops_folder: where they record."""

    def __init__(self, cluster: Cluster, ops_folder: Path, seed: int) -> None:
        self._cluster = cluster
        self._ops_folder = ops_folder
        self._seed = seed
        self._workers: list[_Worker] = []
        self._next_process = 0
        self._probes: list[int] = []
        self._route = "libpq"
        self._host: Host | None = None
        self._cdc: CdcLoad | None = None
        self._node_names: Mapping[str, str] = {}
        self.routed: list[WorkerConfig] = []
        """Of the loads that take a route of the system's own: what their final read needs."""

    @property
    def running(self) -> bool:
        """Whether workers were started and not stopped."""
        return bool(self._workers)

    async def start(
        self, workloads: tuple[WorkloadSpec, ...], level: str = "read-committed", route: str = "libpq"
    ) -> int:
        """Make the tables and start the workers; returns the monotonic ns at which each had its first ack.

        level: isolation of workloads whose ops are transactions. route: the kind that clients take who are not
        pinned to a node. Raises ClusterError with a worker's own words when one gets none, HarnessError when it ended.
        """
        self._route = route
        if not self._ops_folder.is_relative_to(runs_folder()):
            raise HarnessError(
                f"hosts of a lab cannot write to {self._ops_folder}, only below {runs_folder()}"
            )
        self._ops_folder.mkdir(parents=True, exist_ok=True)
        if isinstance(self._cluster, AttachedCluster):
            for spec in workloads:
                check_relayed(spec, self._cluster.attached)
            await prepare_load(self._cluster)
            self._node_names = await node_names(self._cluster)
        host = self._host = self._host or await self._client_host()
        for spec in sorted(workloads, key=lambda spec: not _kit(spec.name)):  # compile before anybody writes
            workload = WORKLOADS[spec.name]
            if not isinstance(workload, Routed):
                await self._set_up(workload)
            configs = await self._configs(spec, host, level)
            if isinstance(workload, Consumed) and configs:
                self._cdc = CdcLoad(self._cluster, host, self._ops_folder.parent)
                await self._cdc.start(workload.consumer(configs[0].params), configs[0])
            if isinstance(workload, ProgramKit):
                await self._spawn(host, spec.name, configs)
                continue
            for config in configs:
                await self._spawn(host, config.name, [config])
        await self._first_acks(host)
        return now_ns()

    async def stop(self) -> None:
        """Have the workers end: open ops may finish, within a bound; whoever does not end is killed."""
        host = self._host
        if host is None:
            return  # the start failed before there was a host for them
        for pid in {worker.process.pid for worker in self._workers}:
            await host.signal(signal.SIGTERM, pids=[pid])
        for worker in self._workers:
            try:
                await worker.process.wait(worker.config.drain_s + scaled(STOP_MARGIN_S))
            except TimeoutError:
                await host.signal(signal.SIGKILL, pids=[worker.process.pid])
                await worker.process.wait(scaled(STOP_MARGIN_S))
        self._workers.clear()
        if self._cdc is not None:
            await self._cdc.stop()

    def last_acks(self) -> dict[str, int]:
        """Return when each worker that follows the primary had its last acknowledgement, monotonic ns; 0 for none."""
        following = {worker.config.name for worker in self._following() if not _kit(worker.config.workload)}
        counts = live_counts(self._ops_folder) if following else ()
        return {worker.worker: worker.last_ack_ns for worker in counts if worker.worker in following}

    @property
    def probes(self) -> tuple[int, ...]:
        """The processes of the clients that are pinned to a node: Outlast's probes, not the application."""
        return tuple(self._probes)

    def _following(self) -> list[_Worker]:
        return [worker for worker in self._workers if not _is_probe(worker.config)]

    async def usage(self) -> Mapping[str, Usage]:
        """Return what each worker that runs has used, by its name; {} when that cannot be told."""
        if self._host is None or not self._workers:
            return {}
        paths = [f"/proc/{worker.process.pid}/stat" for worker in self._workers]
        asked = Program("usage", ["cat", *paths], "log/usage.log")
        try:
            told = await self._host.run(asked, timeout_s=USAGE_TIMEOUT_S)
        except (HostError, TimeoutError):
            return {}
        used = dict(_usage(line) for line in told.stdout.splitlines())
        return {
            worker.config.name: used[worker.process.pid]
            for worker in self._workers
            if worker.process.pid in used
        }

    async def _client_host(self) -> Host:
        lab = self._cluster.lab
        if isinstance(self._cluster, AttachedCluster):
            return LocalHost(lab.folder, CLIENT_HOST)
        if CLIENT_HOST in lab.hosts:
            return lab.hosts[CLIENT_HOST]
        used = {host.address for host in lab.hosts.values()}
        for address in self._cluster.spec.spare_addresses():
            if address in used:
                continue
            try:
                host = await lab.add_host(CLIENT_HOST, address)
            except HostError as error:
                if error.errno != errno.EADDRINUSE:
                    raise
                continue  # another command, which adds a node meanwhile, took this address
            await host.put(PASSFILE, self._cluster.credentials.passfile.read_bytes())
            return host
        raise ClusterError(f"the subnet {self._cluster.spec.subnet} has no address left for the clients")

    async def _set_up(self, workload: Workload) -> None:
        cluster = self._cluster
        assert isinstance(cluster, HasServers)
        primary = (await cluster.view()).primary
        if primary is None:
            raise ClusterError("no node accepts writes, so the workload's tables cannot be made")
        database, user = cluster.spec.database, cluster.spec.user
        try:
            if isinstance(workload, NeedsSuperuser):
                above = await cluster.connect(primary, database=database, timeout_s=scaled(SETUP_TIMEOUT_S))
                async with above:
                    await _execute(above, workload.superuser_setup)
            connection = await cluster.connect(
                primary, database=database, user=user, timeout_s=scaled(SETUP_TIMEOUT_S)
            )
            async with connection:
                await _execute(connection, workload.setup)
        except psycopg.errors.FeatureNotSupported as error:  # an extension that this PostgreSQL comes without
            raise UnavailableError(
                f"the workload {workload.name} needs what {primary} lacks: {error.diag.message_primary}",
                hint="outlast ls workloads says what each needs",
            ) from error
        except psycopg.Error as error:
            raise ClusterError(
                f"the tables of the workload {workload.name} cannot be made on {primary}: {str(error).strip()}",
                hint="outlast ls workloads says what each needs",
            ) from error

    async def _configs(self, spec: WorkloadSpec, host: Host, level: str) -> list[WorkerConfig]:
        cluster = self._cluster
        workload = WORKLOADS[spec.name]
        params = with_defaults(workload, spec.params)
        base = WorkerConfig(
            name=spec.name,
            ops_folder=str(self._ops_folder),
            dsn="" if isinstance(workload, Routed) else route(cluster, self._route, Role.PRIMARY).dsn,
            clients=spec.clients.follow,
            workload=spec.name,
            seed=self._seed,
            rate_per_s=spec.rate_per_s,
            passfile=str(host.folder / PASSFILE),
            level=level,
            params=params,
            epoch_ns=now_ns(),
            pause_s=params.get("pause_ms", 0) / 1000,
            prepared=carries_prepared(self._route),
        )
        if isinstance(cluster, AttachedCluster):  # the person's own passwords, and perhaps a pooler
            base = replace(base, passfile="", nodes=self._node_names, prepared=not cluster.attached.clients)
        base = with_timeouts(base, spec.timeouts)
        if isinstance(workload, Routed):
            configs = routed_configs(cluster, workload, spec, base)
            self.routed.append(configs[0])
            return self._numbered(configs)
        if isinstance(workload, Paced):
            paced = spec.rate_per_s or workload.rate_per_s
            base = replace(base, rate_per_s=paced, late_max_s=PACED_LATE_MAX_S)
        if isinstance(workload, OwnProgram):
            base = replace(base, clients=PROGRAM_CLIENTS)
            if isinstance(workload, ProgramKit):
                return self._numbered(await driver_configs(cluster, spec, base, host))
            written = workload.argv(spec.params, spec.clients.follow)
            argv, folder = stage_program(written, Path.cwd(), host.folder / f"{spec.name}-files")
            return self._numbered([replace(base, argv=argv, folder=str(folder))])
        if isinstance(workload, OnReadOnly):
            pinned = [self._pinned(base, node, "on") for node in read_only_nodes(cluster.spec)]
            return self._numbered([with_timeouts(config, spec.timeouts) for config in pinned])
        configs = [base] if spec.clients.follow else []
        if params.get("readers"):  # they start at different hosts of the route, so that every node is read
            name, dsn = f"{spec.name}-readers", route(cluster, self._route, Role.STANDBY).dsn
            readers = params["readers"]
            configs.append(replace(base, name=name, dsn=dsn, clients=readers, reads_only=True))
        if isinstance(cluster, AttachedCluster):
            configs = [
                share
                for config in configs
                for share in _spread(config, await cluster.machines.client_dsns(config.dsn))
            ]
        if spec.clients.pinned:
            share = max(1, spec.clients.follow)
            for node in cluster.spec.nodes:
                rate = None if spec.rate_per_s is None else spec.rate_per_s / share
                configs.append(replace(self._pinned(base, node, "at"), clients=1, rate_per_s=rate))
        return self._numbered([with_timeouts(config, spec.timeouts) for config in configs])

    def _pinned(self, base: WorkerConfig, node: NodeSpec, word: str) -> WorkerConfig:
        spec = self._cluster.spec
        if isinstance(self._cluster, AttachedCluster):
            dsn = self._cluster.pinned_dsn(node.name)
        else:
            dsn = multi_host_dsn([(node.address, POSTGRES_PORT)], spec.database, spec.user, "any")
        return replace(base, name=f"{base.name}-{word}-{node.name}", dsn=dsn, prepared=True)

    def _numbered(self, configs: Sequence[WorkerConfig]) -> list[WorkerConfig]:
        """Give each worker process numbers of its own."""
        numbered = []
        for config in configs:
            numbered.append(replace(config, first_process=self._next_process))
            if _is_probe(config):
                self._probes += range(self._next_process, self._next_process + config.processes)
            self._next_process += config.processes
        return numbered

    async def _spawn(self, host: Host, name: str, configs: Sequence[WorkerConfig]) -> None:
        argv = [
            sys.executable,
            "-m",
            "outlast.plugins.postgres.clients.own_program" if configs[0].argv else "outlast.workloads.worker",
        ]
        for config in configs:
            path = host.folder / f"{config.name}.json"
            config.write(path)
            argv.append(str(path))
        env = None if configs[0].argv else WORKER_ENV  # a user's program would inherit it
        process = await host.spawn(Program(f"load:{name}", argv, f"log/{name}.log", env))
        self._workers += [_Worker(config, process) for config in configs]

    async def _first_acks(self, host: Host) -> None:
        following = self._following()
        kits = filter(None, (_kit(worker.config.workload) for worker in following))
        timeout_s = max((kit.start_timeout_s for kit in kits), default=FIRST_ACK_TIMEOUT_S)
        deadline = scaled_deadline_ns(timeout_s)
        while True:
            acked = {counts.worker for counts in live_counts(self._ops_folder) if counts.ok}
            late = next((worker for worker in following if worker.config.name not in acked), None)
            if late is None:
                return
            kit = _kit(late.config.workload)
            name = late.config.workload if kit else late.config.name
            ended = False
            with contextlib.suppress(TimeoutError):
                await late.process.wait(POLL_S * len(following))
                ended = True
            if ended or now_ns() > deadline:
                log_end = last_lines(host.folder / f"log/{name}.log")
                words = f"; it says:\n{log_end}" if log_end else ""
                if ended:  # which is no cluster's fault
                    raise HarnessError(f"the load {name} ended before a write was acknowledged{words}")
                raise (HarnessError if kit else ClusterError)(
                    f"the load {late.config.name} had no write acknowledged in {scaled(timeout_s):g} s{words}"
                )


def _is_probe(config: WorkerConfig) -> bool:
    return config.name.startswith(f"{config.workload}-at-")


def _kit(name: str) -> ProgramKit | None:
    workload: object = WORKLOADS[name]
    return workload if isinstance(workload, ProgramKit) else None


async def _execute(connection: Connection, statements: Sequence[str]) -> None:
    for statement in statements:
        await connection.execute(statement.encode())


def _spread(config: WorkerConfig, dsns: Sequence[str]) -> Iterator[WorkerConfig]:
    """Divide a worker's clients, and its rate with them, among the machines that dsns leave from."""
    for place, dsn in enumerate(dsns[: config.clients]):
        clients = len(range(place, config.clients, len(dsns)))
        rate = config.rate_per_s and config.rate_per_s * clients / config.clients
        name = f"{config.name}-from-{place + 1}" if place else config.name
        yield replace(config, name=name, dsn=dsn, clients=clients, rate_per_s=rate)


def _usage(line: str) -> tuple[int, Usage]:
    """Read a line of proc_pid_stat(5): the process, and what it and its ended children have used."""
    pid, rest = line.split(" ", 1)
    fields = rest.rpartition(")")[2].split()
    ticks, pages = sum(map(int, fields[11:15])), int(fields[21])
    return int(pid), Usage(ticks / os.sysconf("SC_CLK_TCK"), pages * os.sysconf("SC_PAGE_SIZE"))


def read_only_nodes(spec: ClusterSpec) -> tuple[NodeSpec, ...]:
    """Return the nodes that only serve reads; where there are none, all that start as standbys."""
    read_only = tuple(node for node in spec.nodes if node.role == "read-only")
    return read_only or tuple(node for node in spec.nodes if node.role == "standby")
