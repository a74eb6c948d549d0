"""The interface of a workload, and the operations that it generates.

Every worker process imports this module. To keep that fast, modules that only the runner needs are imported for type
checking only.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from importlib import import_module
from itertools import count
from random import Random
from typing import TYPE_CHECKING, Any, ClassVar, Final, NamedTuple, Protocol, cast, runtime_checkable

from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.workloads.parameters import Parameter, parse_all, untyped
from outlast._internal.drill.workloads.sql_defaults import SqlDefaults, declares
from outlast._internal.results.history.op import Outcome

if TYPE_CHECKING:
    from pathlib import Path

    from outlast._internal.base.config import ClusterSpec, DrillSpec, WorkloadSpec
    from outlast._internal.drill.workloads.config import WorkerConfig
    from outlast._internal.lab.hosts.base import Host
    from outlast._internal.lab.interfaces.base import Cluster, Progress
    from outlast._internal.lab.interfaces.defaults import RenderedSettings
    from outlast._internal.results.history.history import FaultRecord, FinalRead, RestoredRead

PROCESS_SHIFT: Final = 40
"""The number of bits that ``unique_number`` reserves for a process's counter.

This allows 2^23 processes with 2^40 operations each in a signed 64-bit integer.
"""

_SMALL_SHIFT: Final = 16


def unique_number(process: int, n: int) -> int:
    """Return a value that is unique in a run, built from a client's process number and its counter ``n``."""
    return process << PROCESS_SHIFT | n


def small_number(process: int, n: int) -> int:
    """Like ``unique_number``, but the result is short enough to read. ``process`` must be below 65,536."""
    return n << _SMALL_SHIFT | process


Answers = Sequence[bytes | None]
"""The result of each step of an operation, as text, or None for a step that read nothing."""


class Txn(NamedTuple):
    """The details of an operation that is more than the workload's default write, such as a transaction or a read.

    Attributes:
        f: The operation's function name in the history, such as "read".
        steps: What the client sends, in a form that the workload and its client agree on.
        payload: The operation's value at invocation, as JSON.
        told: For SQL clients, converts the steps' results to the operation's result. An integer becomes the
            operation's value, a string becomes its JSON payload, and None leaves both unchanged.
    """

    f: str
    steps: Sequence[Any] = ()
    payload: str | None = None
    told: Callable[[Answers], int | str | None] = lambda _answers: None


class Invocation(NamedTuple):
    """An operation for a client to send.

    Attributes:
        value: The operation's value in the history.
        params: Arguments for the client. PostgreSQL's clients take them in binary format.
        key: The operation's key in the history.
        txn: The operation's function name and steps. If this is None, the function name is the workload's name.
    """

    value: int
    params: list[bytes]
    key: int | None = None
    txn: Txn | None = None


def numbered_invocations(process: int) -> Iterator[Invocation]:
    """Yield operations forever, each with the process's next unique number as its value and only parameter."""
    new = tuple.__new__  # faster than Invocation(), which makes a Python-level call for every op
    for number in count(unique_number(process, 0)):
        yield new(Invocation, (number, [number.to_bytes(8, "big")], None, None))


@dataclass(frozen=True, slots=True)
class Options:
    """The settings that are passed to ``Workload.generator``.

    Args:
        reads_only: Whether this client only reads, as clients of standbys do.
        params: The workload's parameters, with defaults filled in.
        epoch_ns: A monotonic start time that all clients share, so that their time-based choices agree.
        first_process: The process number (the client ID in the history) of the worker's first client.
        clients: How many clients the worker has.
    """

    reads_only: bool = False
    params: Mapping[str, Any] = field(default_factory=dict)
    epoch_ns: int = 0
    first_process: int = 0
    clients: int = 1


class LoadContext(NamedTuple):
    """Where a workload runs.

    It holds the cluster, the clients' host, how the clients connect (such as ``haproxy``) and the run's directory.
    """

    cluster: Cluster
    host: Host
    route: str
    folder: Path


class FinishedLoad(NamedTuple):
    """The information needed to read the data back at the end of a run, after the workloads have stopped.

    Attributes:
        cluster: The cluster, after its faults were healed.
        workloads: The workloads to read back.
        configs: The configuration of each workload's first worker.
        folder: The run's directory.
        recovered: Whether the cluster became healthy again.
        excused: The nodes that are not required to have recovered, because they are never healed or restarted.
    """

    cluster: Cluster
    workloads: Sequence[Workload]
    configs: Sequence[WorkerConfig]
    folder: Path
    recovered: bool
    excused: Collection[str]


class Worker(Protocol):
    """Runs the clients of one configuration in a worker process.

    An implementation can set ``needs_gc = False`` to turn off garbage collection in that process.
    """

    def run(self) -> None:
        """Send and record ops until the configured end, or until ``stop``."""
        ...

    def stop(self) -> None:
        """Send no more ops. Called from a signal handler."""
        ...


class Companion(NamedTuple):
    """A program that runs alongside a workload's workers.

    Args:
        start: Called before the workers start. It returns once the program is ready.
        stop: Called after the workers have stopped, even if ``start`` failed.
    """

    start: Callable[[], Awaitable[None]]
    stop: Callable[[], Awaitable[None]]


class Workload(SqlDefaults):
    """A kind of workload: its setup, its operations, its clients, its final read and its checks.

    A workload is stateless, because each worker process looks it up again by name. Most workloads extend
    ``RoutedWorkload`` or the PostgreSQL plugin's ``SqlWorkload``, which supply the workers and the final
    read.
    """

    name: ClassVar[str]
    """The workload's name in drills and histories. It is also the function name of operations without a ``Txn``."""
    checkers: ClassVar[tuple[str, ...]]
    """The names of the checks that apply to the workload."""
    parameters: ClassVar[tuple[Parameter, ...]] = ()
    """The parameters that a drill may set."""
    params: ClassVar[Mapping[str, Any]] = {}
    """The default value of each parameter that has one, derived from ``parameters``."""
    names_timelines: ClassVar[bool] = False
    """Whether each acknowledged write reports the PostgreSQL timeline that committed it, to detect split brain."""
    first_ack_timeout_s: ClassVar[float] = 20.0
    """How long the workers may take to get their first acknowledgement, in seconds."""
    is_kit: ClassVar[bool] = False
    """Whether the workers are external programs that are themselves under test.

    Such a workload is prepared before the other workloads start. A single process records the operations of all its
    workers, and the workers are not required to resume writing after a fault.
    """
    worker_imports: ClassVar[tuple[str, ...]] = ()
    """The slow-to-import modules that the workers need.

    If any are listed, workers may be forked from one process that has already imported these modules.
    """
    uses_libpq: ClassVar[bool] = False
    """Whether all of the workload's clients are known to log in with libpq."""
    worker_module: ClassVar[str] = "outlast._internal.drill.workloads.worker"
    """The module that a worker process runs, with the paths of its configurations as arguments."""
    catalog_description: ClassVar[str] = ""
    """The workload's description, or "" to use the first paragraph of its module's docstring."""
    example_settings: ClassVar[str] = "{clients: 8, rate: 100/s}"
    """The workload's settings in the example drill that ``outlast show`` prints."""
    example_cluster: ClassVar[str] = ""
    """The ``cluster`` setting of the example drill, or "" if the workload can run on the default cluster."""

    def __init_subclass__(cls, **options: Any) -> None:
        super().__init_subclass__(**options)
        if "parameters" in vars(cls):
            stated = (each for each in cls.parameters if each.default is not None)
            cls.params = {each.name: each.parse(each.default, cls.__name__) for each in stated}
        elif "params" in vars(cls):
            cls.parameters = untyped(cls.params)

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield one client's operations forever. Every choice must come from ``rng`` or from the clock."""
        raise NotImplementedError

    # Validation, before anything starts.

    def resolve(self, given: Mapping[str, object]) -> dict[str, Any]:
        """Validate the given parameters, and return them with defaults filled in. Raises ConfigError."""
        return {**self.params, **parse_all(self.name, self.parameters, given)}

    def ignores_isolation_level(self) -> bool:
        """Return whether the clients are known to ignore the drill's isolation level."""
        return self.is_kit

    def check_settings(self, spec: WorkloadSpec) -> None:
        """Raise ConfigError if ``spec`` has a general workload setting that this workload's clients would ignore.

        By default, any entry in ``timeouts`` is rejected.
        """
        for name in spec.timeouts:
            raise ConfigError(
                "cannot be set: this workload does not use libpq, and its protocol's timeouts are fixed",
                key=f"workload.{self.name}.timeouts.{name}",
            )

    def check_system(self, spec: ClusterSpec, params: Mapping[str, Any]) -> None:
        """Raise UnavailableError if the workload cannot run on a cluster with this spec. This needs no lab."""

    def check_access(self, cluster: Cluster, route: str) -> None:
        """Raise UnavailableError if the clients cannot connect to the cluster by ``route``, such as ``haproxy``."""

    # Running.

    async def set_up(self, context: LoadContext) -> None:
        """Create the objects that the clients write to, such as tables, and remove the data of earlier runs."""

    async def configs(
        self, context: LoadContext, spec: WorkloadSpec, base: WorkerConfig
    ) -> list[WorkerConfig]:
        """Return a configuration for each worker.

        Args:
            base: A configuration with the name, clients, rate, seed and parameters filled in, but no DSN.
        """
        raise NotImplementedError

    def companion(self, context: LoadContext, first: WorkerConfig) -> Companion | None:
        """Return the helper program to run alongside the workers, or None.

        Args:
            first: The first worker's configuration.
        """
        return None

    def worker(self, config: WorkerConfig) -> Worker:
        """Return the worker for a configuration. Called in the worker process."""
        raise NotImplementedError

    @staticmethod
    async def read_back(load: FinishedLoad) -> FinalRead:
        """Perform the final read of the data, and compare the nodes. Raises ClusterError if nothing can be read.

        If several workloads of a drill share this function, it is called once for all of them.
        """
        raise NotImplementedError

    def client_settings(self, cluster: Cluster, spec: WorkloadSpec, route: str) -> list[RenderedSettings]:
        """Return the clients' settings, so that the report can show how they differ from the library's defaults."""
        return []


@runtime_checkable
class ReadsRestores(Protocol):
    """A workload whose writes can also be read from a restored backup, for the check ``restorable``."""

    def check_restorable(self, drill: DrillSpec, cluster: Cluster) -> None:
        """Raise UnavailableError or ConfigError if the restore is impossible or would prove nothing."""
        ...

    async def read_restored(
        self, cluster: Cluster, drill: DrillSpec, faults: Sequence[FaultRecord], progress: Progress
    ) -> RestoredRead | None:
        """Restore a backup, read the drill's workloads from it, and remove it."""
        ...


@runtime_checkable
class OwnProgram(Protocol):
    """A workload that runs an external program and records what it reports."""

    @property
    def restarts(self) -> bool:
        """Whether the program is restarted if it exits before the workload ends."""
        ...

    def argv(self, given: Mapping[str, object], clients: int) -> tuple[str, ...]:
        """Return the program and its arguments from the drill's settings. Raises ConfigError."""
        ...

    def heard(self, line: str) -> Outcome | None:
        """Return the outcome of the operation that a line of output reports, or None."""
        ...


def as_workload(part: Any) -> Workload:
    """Return a workload unchanged, or wrap it in an adapter if it was written for release 0.3.

    The adapter is loaded by name, because that interface assumed SQL, which this layer does not know.
    """
    if getattr(type(part), "worker", Workload.worker) is Workload.worker and declares(part, "statement"):
        part = import_module("outlast._internal.compat.workloads").adapted_workload(part)
    return cast("Workload", part)


def with_defaults(workload: Workload, given: Mapping[str, object]) -> dict[str, Any]:
    """Return a workload's parameters: the given values, and the defaults of the others. Raises ConfigError."""
    return as_workload(workload).resolve(given)
