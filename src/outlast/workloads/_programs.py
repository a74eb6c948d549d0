"""The interface between a run and a workload that runs a user's program."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from outlast.errors import AbortedError

if TYPE_CHECKING:
    from outlast.config import WorkloadSpec
    from outlast.history.history import History
    from outlast.workloads.base import LoadContext
    from outlast.workloads.config import WorkerConfig


class ProgramNotStartedError(AbortedError):
    """The program never began to work, so the run tested nothing."""


class ProgramRun(Protocol):
    """Manages one user's program during a run. Its methods are called in the order in which they are listed."""

    @property
    def env(self) -> Mapping[str, str]:
        """The environment variables for its worker."""

    async def start(self) -> None:
        """Prepare for the worker's start. Raises ProgramNotStartedError and ConfigError."""

    async def wait_until_working(self, first_fault_s: float | None) -> None:
        """Return when the timeline may begin. Raises ProgramNotStartedError.

        Args:
            first_fault_s: The time of the first fault in the timeline. It is infinite if that is not known,
                and None if there are no faults.
        """

    def last_ack_ns(self) -> int:
        """Return when the program last did successful work."""

    def slack_ns(self, wanted_ns: int) -> int:
        """Return for how long it may pause by itself before it works again after this time."""

    async def drain(self) -> None:
        """Let it finish the work that it has accepted. This is not called if the run was cut short."""

    async def stop(self) -> None:
        """Called after the worker has stopped, even if ``start`` failed."""

    async def completed(self, history: History) -> History:
        """Return the history, extended with what is known about the program only after the final read."""

    def close(self) -> None:
        """Release its resources, however the run ended."""


@runtime_checkable
class RunsProgram(Protocol):
    """A workload whose one worker runs a user's program."""

    def _program_run(
        self, context: LoadContext, config: WorkerConfig, specs: Sequence[WorkloadSpec]
    ) -> ProgramRun:
        """Return the object that manages the program. ``specs`` lists all workloads of the drill."""

    def _check_program(self, specs: Sequence[WorkloadSpec]) -> None:
        """Raise ConfigError if the program cannot run on this machine, or together with the other workloads."""

    def _program_paths(self, spec: WorkloadSpec) -> list[str]:
        """Return the paths that the program may need to see."""
