"""Simulates a node's Patroni process and its watchdog."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Any

from outlast._internal.systems.patroni.simulation.adapter.context import Context
from outlast._internal.systems.patroni.simulation.adapter.rounds import HaRounds
from outlast._internal.systems.patroni.simulation.model.scheduler import Task, VirtualProcess


class WatchdogTimer:
    """Models a lab's watchdog: a process that kills Patroni and PostgreSQL when the keepalives stop."""

    def __init__(self, context: Context, node: str) -> None:
        self._context = context
        self._node = node
        self.process = VirtualProcess(context.clock, node)
        self.timeout_s = 60
        self._fires_at: float | None = None
        self._task: Task | None = None

    def feed(self) -> None:
        """Arm the watchdog, or restart its timeout."""
        clock = self._context.clock
        self._fires_at = clock.now + self.timeout_s
        if self._task is None:
            self._task = clock.spawn(self.process, self._guard)

    def disarm(self) -> None:
        self._fires_at = None

    def _guard(self) -> None:
        clock, world = self._context.clock, self._context.world
        while self._fires_at is not None and self._fires_at > clock.now + 1e-6:
            clock.sleep(self._fires_at - clock.now)
        self._task = None
        if self._fires_at is not None:
            world.note(self._node, "the watchdog reset the host")
            self._context.daemons[self._node].process.kill()
            world.servers[self._node].process.kill()
            world.refresh()


class Daemon:
    """Starts and stops Patroni on one node.

    Attributes:
        api: Patroni's REST API server while it is listening, and otherwise None.
    """

    def __init__(self, context: Context, node: str, create: Callable[[], Any]) -> None:
        self._context = context
        self._node = node
        self._create = create
        self._main: Task | None = None
        self._rounds: HaRounds | None = None
        self._is_stopping = False
        self.process = VirtualProcess(context.clock, node)
        self.process.kill()
        self.watchdog = WatchdogTimer(context, node)
        self.api: Any = None

    @property
    def idle_at(self) -> float:
        """The start time of the last HA cycle if that cycle was idle, and otherwise 0."""
        return self._rounds.idle_at if self._rounds else 0.0

    def start(self, delay_s: float) -> None:
        """Start Patroni. Its own code begins to run after a startup time of ``delay_s``."""
        clock = self._context.clock
        self.process = VirtualProcess(clock, self._node)
        self.api, self._rounds, self._is_stopping = None, None, False
        if not self.watchdog.process.is_alive:
            self.watchdog = WatchdogTimer(self._context, self._node)
        self._main = clock.spawn(self.process, lambda: self._run(delay_s))

    def terminate(self) -> None:
        """Send SIGTERM, which Patroni turns into SystemExit in its main thread."""
        if not self._main:
            self.process.kill()
        elif not self._is_stopping:
            self._is_stopping, self._main.interrupt = True, SystemExit()
            self._context.clock.wake(self._main)

    def _run(self, delay_s: float) -> None:
        context, process, ending = self._context, self.process, "Patroni exited"
        try:
            context.clock.sleep(delay_s)
            patroni = self._create()
            self._rounds = HaRounds(context, patroni.ha)
            patroni.ha.run_cycle = self._rounds.run
            with contextlib.suppress(SystemExit):
                patroni.run()
            self._is_stopping, self._rounds = True, None
            patroni.shutdown()
        except SystemExit:
            pass
        except context.expected as error:  # for example, etcd has no leader while Patroni starts
            ending = f"Patroni exited with {error!r}"
        process.kill()
        context.world.note(self._node, ending)
        context.world.refresh()
