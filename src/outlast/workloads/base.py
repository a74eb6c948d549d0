"""The interface of a workload, and the operations that it generates.

Worker processes import this module, so it keeps its imports small. Modules that only the runner needs are
imported for type checking only.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count
from random import Random
from typing import TYPE_CHECKING, Any, ClassVar, Final, NamedTuple, Protocol, cast, runtime_checkable

from outlast.errors import ConfigError
from outlast.history.op import Outcome
from outlast.moved import moved_names
from outlast.workloads.parameters import Parameter, parse_all, untyped

if TYPE_CHECKING:
    from pathlib import Path

    from outlast.config import ClusterSpec, DrillSpec, WorkloadSpec
    from outlast.history.history import FaultRecord, FinalRead, RestoredRead
    from outlast.hosts.base import Host
    from outlast.systems.base import Cluster, Progress
    from outlast.systems.defaults import RenderedSettings
    from outlast.workloads.config import WorkerConfig

PROCESS_SHIFT: Final = 40
"""A unique number is ``process << PROCESS_SHIFT | n``. This allows 2^23 processes with 2^40 operations each."""

_SMALL_SHIFT: Final = 16


def unique_number(process: int, n: int) -> int:
    """Return the n-th number of a process, unique in a run."""
    return process << PROCESS_SHIFT | n


def small_number(process: int, n: int) -> int:
    """Like ``unique_number``, but the result is short enough to read. ``process`` must be below 65,536."""
    return n << _SMALL_SHIFT | process


Answers = Sequence[bytes | None]
"""The result of each step of an operation, as text, or None for a step that read nothing."""


class Txn(NamedTuple):
    """An operation that has its own function, such as a transaction or a read.

    Args:
        f: Its function in the history.
        steps: What the client sends, in a form that the workload and its client agree on.
        payload: Its value at invocation, as JSON.
        told: Converts the steps' results to the operation's result. An integer becomes the operation's value,
            a string becomes its JSON payload, and None leaves both unchanged.
    """

    f: str
    steps: Sequence[Any] = ()
    payload: str | None = None
    told: Callable[[Answers], int | str | None] = lambda _answers: None


class Invocation(NamedTuple):
    """One op to send.

    Args:
        value: Its value in the history.
        params: Arguments for the client. PostgreSQL's clients take them in binary format.
        key: Its key in the history.
        txn: Its function and steps. Without one, its function is the workload's name.
    """

    value: int
    params: list[bytes]
    key: int | None = None
    txn: Txn | None = None


Call = Invocation
"""The released name of Invocation."""


def numbered_invocations(process: int) -> Iterator[Invocation]:
    """Yield operations forever, each with the process's next unique number as its value and only parameter."""
    new = tuple.__new__  # this avoids the Python-level call that Invocation() makes for every op
    for number in count(unique_number(process, 0)):
        yield new(Invocation, (number, [number.to_bytes(8, "big")], None, None))


@dataclass(frozen=True, slots=True)
class Options:
    """The settings of the run that a workload's generator receives.

    Args:
        reads_only: Whether this client only reads, as clients of standbys do.
        params: The workload's parameters, with defaults filled in.
        epoch_ns: The monotonic time from which all clients count, so that they can make the same choices.
        first_process: The process number of the worker's first client.
        clients: How many clients the worker has.
    """

    reads_only: bool = False
    params: Mapping[str, Any] = field(default_factory=dict)
    epoch_ns: int = 0
    first_process: int = 0
    clients: int = 1


class LoadContext(NamedTuple):
    """Where a workload runs: the cluster, the clients' host, the kind of route they use, and the run's directory."""

    cluster: Cluster
    host: Host
    route: str
    folder: Path


class FinishedLoad(NamedTuple):
    """What the final read needs to know after the workloads have stopped.

    Args:
        cluster: The cluster, after its faults were healed.
        workloads: The workloads to read back.
        configs: The configuration of each workload's first worker.
        folder: The run's directory.
        recovered: Whether the cluster became healthy again.
        excused: The nodes that need not be back, because they are never healed or restarted.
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


class Workload:
    """A kind of workload: its setup, its operations, its clients, its final read and its checks.

    A workload is stateless, because each worker process looks it up again by name. Most workloads extend
    ``RoutedWorkload`` or the PostgreSQL plugin's ``SqlWorkload``, which supply the workers and the final
    read.
    """

    name: ClassVar[str]
    """Its name in drills and histories, and the function of ops that have no ``Txn``."""
    checkers: ClassVar[tuple[str, ...]]
    """The names of the checks that apply to it."""
    parameters: ClassVar[tuple[Parameter, ...]] = ()
    """The parameters that a drill may set."""
    params: ClassVar[Mapping[str, Any]] = {}
    """The defaults of its parameters. Derived from ``parameters``."""
    names_timelines: ClassVar[bool] = False
    """Whether each acknowledgement names the timeline that it came from, which ``two_writers_s`` needs."""
    first_ack_timeout_s: ClassVar[float] = 20.0
    """How long its workers may take to get a first acknowledgement."""
    is_kit: ClassVar[bool] = False
    """Whether its workers are programs that are themselves under test.

    Such a workload is prepared before the other workloads start, a single process records all of its workers,
    and they do not have to resume writing after a fault.
    """
    _worker_imports: ClassVar[tuple[str, ...]] = ()
    """Modules that its workers need and that are slow to import.

    If any are listed, multiple workers are forked from one process that has already imported them.
    """
    _uses_libpq: ClassVar[bool] = False
    """Whether all its clients are known to log in with libpq."""
    worker_module: ClassVar[str] = "outlast.workloads.worker"
    """The module that a worker process runs, with the paths of its configurations as arguments."""
    _about: ClassVar[str] = ""
    """Its description, if that is not the first paragraph of its module's docstring."""
    _example: ClassVar[str] = "{clients: 8, rate: 100/s}"
    """Its settings in the example that ``outlast show`` prints."""
    _example_cluster: ClassVar[str] = ""
    """The ``cluster`` of that example, if the workload cannot run on the default cluster."""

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
        """Return the values of its parameters, with defaults filled in. Raises ConfigError."""
        return {**self.params, **parse_all(self.name, self.parameters, given)}

    def _ignores_level(self) -> bool:
        """Return whether its clients are known not to use the drill's isolation level."""
        return self.is_kit

    def check_settings(self, spec: WorkloadSpec) -> None:
        """Raise ConfigError for a common setting that its clients would ignore. By default, timeouts are rejected."""
        for name in spec.timeouts:
            raise ConfigError(
                "cannot be set: this workload does not use libpq, and its protocol's timeouts are fixed",
                key=f"workload.{self.name}.timeouts.{name}",
            )

    def check_system(self, spec: ClusterSpec, params: Mapping[str, Any]) -> None:
        """Raise UnavailableError if it cannot run on a cluster that is configured like this. Needs no lab."""

    def check_access(self, cluster: Cluster, route: str) -> None:
        """Raise UnavailableError if its clients cannot reach a running cluster by this kind of route."""

    # Running.

    async def set_up(self, context: LoadContext) -> None:
        """Create what its clients write to, and remove what an earlier run left there."""

    async def configs(
        self, context: LoadContext, spec: WorkloadSpec, base: WorkerConfig
    ) -> list[WorkerConfig]:
        """Return a configuration for each worker.

        Args:
            base: A configuration with the name, clients, rate, seed and parameters filled in, but no DSN.
        """
        raise NotImplementedError

    def companion(self, context: LoadContext, first: WorkerConfig) -> Companion | None:
        """Return the program that runs alongside its workers, if there is one.

        Args:
            first: The first worker's configuration.
        """
        return None

    def worker(self, config: WorkerConfig) -> Worker:
        """Return the worker for a configuration. Called in the worker process."""
        raise NotImplementedError

    @staticmethod
    async def read_back(load: FinishedLoad) -> FinalRead:
        """Read what survived, and compare the nodes. Raises ClusterError if nothing can be read.

        Workloads of one drill that share this function are read together, in one call.
        """
        raise NotImplementedError

    def client_settings(self, cluster: Cluster, spec: WorkloadSpec, route: str) -> list[RenderedSettings]:
        """Return its clients' settings, so that the report can show how they differ from the library's defaults."""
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

    The interface of that release assumed SQL, so it and its adapter are in a plugin. ``moved.txt`` gives
    their location.
    """
    if getattr(type(part), "worker", Workload.worker) is Workload.worker and hasattr(part, "statement"):
        part = moved_names(__name__)("adapted_workload")(part)
    return cast("Workload", part)


def with_defaults(workload: Workload, given: Mapping[str, object]) -> dict[str, Any]:
    """Return a workload's parameters: the given values, and the defaults of the others. Raises ConfigError."""
    return as_workload(workload).resolve(given)


if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__)
