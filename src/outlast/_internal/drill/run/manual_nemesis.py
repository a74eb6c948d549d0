"""Records a workload while the user's own test decides which faults to inject and when the run ends."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence

from outlast._internal.base.clock import seconds_until
from outlast._internal.drill.run.injections import Injections
from outlast._internal.results.history.history import FaultRecord


class ManualNemesis:
    """Replaces a drill's fault scheduler (the nemesis) when the caller injects the faults itself.

    Args:
        injections: The caller's injections. All of them are healed when the workload ends, because the final
            read needs a healthy cluster.

    Attributes:
        begun: An event that is set when the workload has started.
        ending: An event that the caller sets to end the workload.
    """

    def __init__(self, injections: Injections) -> None:
        self._injections = injections
        self.begun = asyncio.Event()
        self.ending = asyncio.Event()
        self.operator_acted: Callable[[str], None] | None = None
        """A callback that receives each action of the simulated operator.

        This class does not start that simulation (see ``run.operator``), so the caller must start it.
        """

    @property
    def records(self) -> Sequence[FaultRecord]:
        """The faults that were active when the workload started, and those injected since."""
        return self._injections.records

    @property
    def late_s(self) -> float:
        """The longest delay of an injection past its planned time, in seconds."""
        return self._injections.late_s

    def begin(self, start_ns: int) -> None:
        """Record the monotonic time at which the workload started."""
        self._injections.begin(start_ns)
        self.begun.set()

    async def run(self, end_ns: int) -> None:
        """Wait until ``ending`` is set or ``end_ns`` is reached, then heal all faults."""
        try:
            async with asyncio.timeout(seconds_until(end_ns)):
                await self.ending.wait()
        except TimeoutError:
            pass
        finally:
            await asyncio.shield(self._injections.heal_all())
