"""A machine of an attached cluster. Unlike a lab host, the machine does not run Outlast's agent process."""

from __future__ import annotations

import signal as signals
from collections.abc import Sequence
from typing import NoReturn

from outlast._internal.base.errors import HostError
from outlast._internal.lab.hosts.agent.host import AgentHost
from outlast._internal.lab.hosts.agent.programs import HostProcess
from outlast._internal.lab.hosts.base import ProcessInfo, Program


class OutsideHost(AgentHost):
    """A machine of an attached cluster. Operations on its processes, power or network link raise HostError."""

    async def signal(
        self,
        number: signals.Signals,
        *,
        name: str | None = None,
        pids: Sequence[int] = (),
        tree: bool = False,
    ) -> list[int]:
        self._refuse()

    async def processes(self) -> list[ProcessInfo]:
        self._refuse()

    async def _start(self, program: Program, fds: Sequence[int], *, keep: bool) -> HostProcess:
        self._refuse()

    def _no_switch(self) -> HostError:
        return HostError(
            f"{self.name} belongs to an attached cluster, and Outlast has no access to its machine"
        )

    def _refuse(self) -> NoReturn:
        raise self._no_switch()
