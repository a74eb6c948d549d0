"""Runs a workload on the user's own cluster, which is reached only through a plugin's client protocol.

No fault is injected. The operations are recorded as they are in a lab. At the end, the data is read back, and
the history is checked and stored.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns, timestamp
from outlast._internal.base.config import DrillSpec, WorkloadSpec, to_document
from outlast._internal.base.errors import ClusterError, ConfigError
from outlast._internal.base.files import last_lines
from outlast._internal.base.former_name import own_versions
from outlast._internal.base.timeout_scaling import scaled, scaled_deadline_ns
from outlast._internal.drill.run.aborted_runs import error_finding, recorded_ops
from outlast._internal.drill.run.checks import Terms, make_checkers
from outlast._internal.drill.run.conclude import More, RunRecord, RunResult, RunStart, judge_and_store
from outlast._internal.drill.run.loop import RunDriver, Subject, run_loop
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.drill.run.stated_limits import judgeable
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.base import with_defaults
from outlast._internal.drill.workloads.config import WORKER_ENV, WorkerConfig
from outlast._internal.drill.workloads.protocol_client import close_client
from outlast._internal.drill.workloads.protocol_registry import client_for, factory_of, spoken
from outlast._internal.drill.workloads.read_back import ExternalFinalRead
from outlast._internal.lab.interfaces.base import Progress
from outlast._internal.lab.interfaces.supervisor import watch_process
from outlast._internal.results.checkers.base import Finding
from outlast._internal.results.checkers.own_failure import noting_own_failure
from outlast._internal.results.history.history import History
from outlast._internal.results.history.reading import live_counts, read_ops
from outlast._internal.results.history.store import RECORDINGS, RunDocument

PROTOCOLS: Final = tuple(dict.fromkeys(kind for _, kind in spoken()))
DEFAULT_PROTOCOL: Final = {name: kind for (name, kind), factory in spoken().items() if factory.is_default}
FIRST_ACK_TIMEOUT_S: Final = 20.0
CONNECT_TIMEOUT_S: Final = 5.0
STOP_MARGIN_S: Final = 10.0
POLL_S: Final = 0.05


@dataclass(frozen=True, slots=True)
class ExternalEndpoint:
    """The endpoint that receives the workload.

    Attributes:
        addresses: A comma-separated list of ``host:port`` addresses.
        protocol: One of ``PROTOCOLS``.
        target: A topic or a key prefix. If it is "", a new name is generated.
        client_config: The path of a file with the client's TLS and SASL settings.
    """

    addresses: str
    protocol: str
    target: str = ""
    client_config: str = ""


async def load_external(
    endpoint: ExternalEndpoint, load: WorkloadSpec, duration_s: float, request: RunRequest
) -> RunResult:
    """Run a workload for ``duration_s``, then read the data back, check the history and store the run.

    The run's directory is created only after the cluster has responded.

    Raises:
        ConfigError: The workload does not support the protocol or its options, or the target is not empty.
        ClusterError: The cluster is unreachable, acknowledges nothing in time, or cannot be read back at all.
    """
    config = _config(endpoint, load, request.seed)
    began_ns, started = now_ns(), timestamp()
    request.say(f"connecting to {endpoint.addresses}")
    await _reach(config)
    if any(len(values) for values in (await ExternalFinalRead(config).read()).values.values()):
        raise ConfigError(
            f"{config.target} is not empty",
            hint="specify a new topic, or omit --topic to create one",
            key="--topic",
        )
    start = RunStart(request.new_folder(f"load-{load.name}"), began_ns, started)
    config = replace(config, ops_folder=str(start.folder / RECORDINGS))
    drill = DrillSpec(
        name=f"load-{load.name}",
        title=f"Run the {load.name} workload on {endpoint.addresses} without faults",
        workload={load.name: load},
        duration_s=duration_s,
        checks=judgeable({"acked_lost": 0, "outage_s": duration_s, "replicas_equal": False}, load.name),
    )
    subject = _EndpointSubject(
        config, drill, _document(endpoint, config, drill, request, start), start, request.say
    )
    return await run_loop(subject, _SteadyLoad(config, start.folder, duration_s, request.say), request.say)


class _EndpointSubject(Subject):
    """The user's cluster as the subject of a run. Outlast cannot probe its nodes, and can only read its data back."""

    def __init__(
        self, config: WorkerConfig, drill: DrillSpec, document: RunDocument, start: RunStart, say: Progress
    ) -> None:
        self.folder = start.folder
        self._config = config
        self._drill = drill
        self._document = document
        self._start = start
        self._say = say

    async def judge(self, record: RunRecord, more: More | None) -> RunResult:
        end_ns = now_ns()  # later than record.end_ns, to include the operations still in flight at that time
        self._say("reading the data back")
        final = await ExternalFinalRead(self._config).read()
        self._say("checking the history")
        ops = await asyncio.to_thread(read_ops, self.folder / RECORDINGS)
        history = History(ops, (), (), final, record.start_ns, end_ns)
        checkers = make_checkers(Terms(self._drill, self._drill.duration_s, 0, {}))
        document = noting_own_failure(self._document, record.own_failure)
        return await judge_and_store(history, document, checkers, self._start, more)

    async def store_error(self, record: RunRecord, error: Exception) -> Finding:
        finding = error_finding(error)
        ops = await asyncio.to_thread(recorded_ops, self.folder / RECORDINGS)
        history = History(
            ops, (), (), None, record.start_ns or self._start.began_ns, record.end_ns, complete=False
        )
        await judge_and_store(history, self._document, (), self._start, lambda _history: ([finding], {}))
        return finding


class _SteadyLoad(RunDriver):
    """Runs the workload in one local process, until ``duration_s`` after its first acknowledged operation."""

    def __init__(self, config: WorkerConfig, folder: Path, duration_s: float, say: Progress) -> None:
        self._config = config
        self._folder = folder
        self._duration_s = duration_s
        self._say = say
        self._worker: asyncio.subprocess.Process | None = None
        self._exit_watch: asyncio.Task[None] | None = None

    async def start_load(self) -> int:
        self._say(f"running the workload for {self._duration_s:g} s")
        recordings, path, log = (self._folder / name for name in (RECORDINGS, "worker.json", "worker.log"))
        recordings.mkdir(parents=True, exist_ok=True)
        self._config.write(path)
        with log.open("wb") as out:
            argv = (sys.executable, "-m", "outlast._internal.drill.workloads.worker", str(path))
            self._worker = await asyncio.create_subprocess_exec(
                *argv, stdout=out, stderr=out, env={**WORKER_ENV, **os.environ}
            )
        self._exit_watch = watch_process(f"load worker {self._config.name}", self._worker.wait, log)
        deadline = scaled_deadline_ns(FIRST_ACK_TIMEOUT_S)
        while not any(counts.ok for counts in live_counts(recordings)):
            if now_ns() > deadline:
                message = (
                    f"no operation succeeded within {scaled(FIRST_ACK_TIMEOUT_S):.0f} s; {last_lines(log)}"
                )
                raise ClusterError(message.rstrip("; "))
            await asyncio.sleep(POLL_S)
        return now_ns()

    async def drive(self) -> None:
        await asyncio.sleep(self._duration_s)

    async def stop_load(self) -> None:
        if self._exit_watch is not None:
            self._exit_watch.cancel()
        worker = self._worker
        if worker is None or worker.returncode is not None:
            return
        worker.send_signal(signal.SIGCONT)
        worker.send_signal(signal.SIGTERM)
        try:
            async with asyncio.timeout(self._config.drain_s + scaled(STOP_MARGIN_S)):
                await worker.wait()
        except TimeoutError:
            worker.kill()
            await worker.wait()


def _document(
    endpoint: ExternalEndpoint, config: WorkerConfig, drill: DrillSpec, request: RunRequest, start: RunStart
) -> RunDocument:
    return RunDocument(
        name=drill.name,
        system=endpoint.protocol,
        profile="external",
        seed=request.seed,
        replay=request.replay,
        started=start.started,
        drill=to_document(drill),
        versions=own_versions(),
        notes={
            "title": drill.title,
            "sync": spoken()[config.workload, config.transport].durability,
            "duration_s": None,
            "rejoin_s": None,
            "model_s": drill.duration_s,
            "model": "no fault is injected",
            "addresses": endpoint.addresses,
            "target": config.target,
        },
    )


def _config(endpoint: ExternalEndpoint, load: WorkloadSpec, seed: int) -> WorkerConfig:
    factory = factory_of(load.name, endpoint.protocol)
    if factory is None:
        choices = ", ".join(f"{name} over {kind}" for name, kind in spoken())
        raise ConfigError(
            f"the {load.name} workload does not support the {endpoint.protocol} protocol",
            key="--bootstrap",
            hint=f"choose from: {choices}",
        )
    config = WorkerConfig(
        name=load.name,
        ops_folder="",
        dsn=endpoint.addresses,
        clients=load.clients.follow,
        workload=load.name,
        seed=seed,
        rate_per_s=load.rate_per_s,
        params=with_defaults(WORKLOADS[load.name], load.params),
        epoch_ns=now_ns(),
        transport=endpoint.protocol,
        target=endpoint.target or f"outlast-{load.name}-{now_ns():x}",
    )
    if not endpoint.client_config:
        return config
    if factory.check_config is None:
        able = dict.fromkeys(kind for (_, kind), other in spoken().items() if other.check_config)
        raise ConfigError(f"is supported only with the {' or '.join(able)} protocol", key="--client-config")
    factory.check_config(endpoint.client_config)  # report errors in the file here, not in a worker
    # Use a longer connect timeout, because TLS and SASL add round trips to each connection.
    return replace(config, client_config=endpoint.client_config, connect_timeout_s=scaled(CONNECT_TIMEOUT_S))


async def _reach(config: WorkerConfig) -> None:
    try:
        # Use the highest client number, because that client never joins a Kafka consumer group. If this short-lived
        # connection joined a group, the group would wait for it until its session expired.
        client = client_for(config, config.clients - 1)
    except ConfigError as error:
        raise ConfigError(
            error.reason, key="--bootstrap", hint="use HOST:PORT, and separate several addresses with commas"
        ) from error
    trouble = ""
    deadline = scaled_deadline_ns(CONNECT_TIMEOUT_S)
    while now_ns() < deadline:
        try:
            async with asyncio.timeout(scaled(CONNECT_TIMEOUT_S) / 2):
                await client.connect()
        except (OSError, TimeoutError) as error:
            trouble = str(error) or "no response"
            await asyncio.sleep(4 * POLL_S)
        else:
            await close_client(client)
            return
    raise ClusterError(f"cannot connect to {config.dsn}: {trouble}")
