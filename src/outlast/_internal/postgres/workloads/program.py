"""The base class of workloads that run an external program against PostgreSQL."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, Any, ClassVar, Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.workloads.base import Invocation, LoadContext, Options, Worker
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.workloads.base import SqlWorkload
from outlast._internal.results.history.op import Outcome

if TYPE_CHECKING:
    from outlast._internal.base.config import WorkloadSpec

_LIBPQ_CONNECT_LEAST_S: Final = 2
"""The shortest connect_timeout that libpq honours before version 17. A shorter value is rounded up to this."""


class ProgramWorkload(SqlWorkload):
    """Runs a program with the connection settings in its environment, and records what its output reports."""

    uses_libpq = False
    worker_module: ClassVar[str] = "outlast._internal.postgres.clients.own_program"
    names_timelines: ClassVar[bool] = False
    restarts: ClassVar[bool] = False
    """Whether the program is started again if it exits before the workload's duration is over."""
    takes_rate: ClassVar[bool] = False
    """Whether the workload passes its ``rate`` setting on to the program."""

    def argv(self, given: Mapping[str, object], clients: int) -> tuple[str, ...]:
        """Return the program and its arguments from the drill's settings. Raises ConfigError."""
        raise NotImplementedError

    def heard(self, line: str) -> Outcome | None:
        """Return the outcome of the operation that a line of output reports, or None."""
        return None

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield nothing: the program chooses its own operations."""
        yield from ()

    def resolve(self, given: Mapping[str, object]) -> dict[str, Any]:
        """Validate the settings, and return no parameters, because the settings reach the program as arguments."""
        self.argv(given, 1)
        return {}

    def check_settings(self, spec: WorkloadSpec) -> None:
        """Validate the settings as the base class does, and also reject a rate or pinned clients.

        A rate is accepted only if ``takes_rate`` is set. Pinned clients, which each stay connected to one node, are
        never accepted, because the program makes its own connections.
        """
        super().check_settings(spec)
        if spec.rate_per_s is not None and not self.takes_rate:
            raise ConfigError(
                "cannot be set: the program chooses its own rate",
                key=f"workload.{self.name}.rate",
                hint="remove the rate",
            )
        if spec.clients.pinned:
            raise ConfigError(
                "cannot be set: a program connects only through the route",
                key=f"workload.{self.name}.clients.pinned",
                hint="add the append workload with pinned clients",
            )

    def timeout_refusal(self, name: str, seconds: float | None) -> str:
        """Return why a timeout cannot be set to ``seconds``, or "" if it can.

        Only ``connect`` is supported, because it is the only one that Outlast passes to libpq in the environment.
        """
        if seconds is None:
            return ""
        if name != "connect":
            return (
                "Outlast passes only the connect timeout to a program (as PGCONNECT_TIMEOUT); set other timeouts in "
                "the program"
            )
        if seconds < _LIBPQ_CONNECT_LEAST_S or seconds != int(seconds):
            return f"libpq requires an integer number of seconds, at least {_LIBPQ_CONNECT_LEAST_S}"
        return ""

    async def configs(
        self, context: LoadContext, spec: WorkloadSpec, base: WorkerConfig
    ) -> list[WorkerConfig]:
        """Copy the program's files to the client host, and return the single worker's configuration."""
        from outlast._internal.postgres.clients.own_program import CLIENTS
        from outlast._internal.postgres.clients.program_files import stage_program
        from outlast._internal.postgres.clients.sql_load import connected

        written = self.argv(spec.params, spec.clients.follow)
        argv, folder = stage_program(written, Path.cwd(), context.host.folder / f"{spec.name}-files")
        return [replace(connected(context, spec, base), clients=CLIENTS, argv=argv, folder=str(folder))]

    def ignores_isolation_level(self) -> bool:
        return True

    def worker(self, config: WorkerConfig) -> Worker:
        """Return the worker that runs the program."""
        from outlast._internal.postgres.clients.own_program import ProgramWorker

        return ProgramWorker(config)
