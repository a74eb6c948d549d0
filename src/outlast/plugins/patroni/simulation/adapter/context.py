"""What all edges share: the current run, the node whose code is running, and the check for our own errors."""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable, Mapping
from typing import Any, ParamSpec, Protocol, TypeVar

from outlast.plugins.patroni.simulation.model.postgres import VirtualServer
from outlast.plugins.patroni.simulation.model.scheduler import Scheduler, VirtualProcess
from outlast.plugins.patroni.simulation.model.world import World

P = ParamSpec("P")
R = TypeVar("R")


def nothing(*_args: object, **_kwargs: object) -> None:
    """Stand in for a call that has no effect on the model."""


class NodeProcesses(Protocol):
    """What the edges need of a node's Patroni: its process, its REST API while that listens, and its watchdog."""

    process: VirtualProcess
    api: Any
    watchdog: Any


class Context:
    """Connects one copy of Patroni to the run that is under way.

    Attributes:
        hosts: The names of hosts, by address.
        expected: The exceptions that Patroni also meets on a real cluster. Any other is an error of ours.
        log: Patroni's log, or None if nobody wants it.
    """

    world: World
    daemons: Mapping[str, NodeProcesses]

    def __init__(self, hosts: Mapping[str, str], *, skips_idle_rounds: bool) -> None:
        self.skips_idle_rounds = skips_idle_rounds
        self.clock = Scheduler()
        self.hosts = hosts
        self.expected: tuple[type[BaseException], ...] = (ConnectionError, TimeoutError)
        self.log: list[tuple[float, str, str]] | None = None

    @property
    def node(self) -> str:
        """The node whose code is running."""
        return self.clock.current.process.host

    @property
    def server(self) -> VirtualServer:
        """That node's PostgreSQL."""
        return self.world.servers[self.clock.current.process.host]

    def spend(self, usual_s: float) -> None:
        """Let the time of an operation pass."""
        self.clock.sleep(self.clock.jitter(usual_s))

    def host_of(self, url: str) -> str:
        """Return the host that a URL names."""
        return self.hosts[url.split("/")[2].rpartition(":")[0]]

    def check(self, error: BaseException | None) -> None:
        """Fail the run for an exception that a real cluster would not have raised."""
        if not isinstance(error, Exception) or isinstance(error, self.expected):
            return
        # Patroni's way to learn that a peer's PostgreSQL is down.
        if not (isinstance(error, KeyError) and error.args == ("xlog",)):
            self.clock.fail(error)

    def checked(self, edge: Callable[P, R]) -> Callable[P, R]:
        """Return an edge whose errors fail the run even where Patroni drops them without logging."""

        @functools.wraps(edge)
        def call(*args: P.args, **kwargs: P.kwargs) -> R:
            try:
                return edge(*args, **kwargs)
            except Exception as error:
                self.check(error)
                raise

        return call


class PatroniLog:
    """Patroni's logger. Patroni logs most exceptions and goes on, so this is where they are checked."""

    def __init__(self, context: Context) -> None:
        self._context = context

    def info(self, message: object, *args: object, **_options: object) -> None:
        """Keep a line, if the log is wanted."""
        context = self._context
        if context.log is not None:
            text = str(message) % args if args else str(message)
            context.log.append((context.clock.now, context.node, text))

    def warning(self, message: object, *args: object, **_options: object) -> None:
        """Check the exception that is being handled, and keep the line."""
        self._context.check(sys.exc_info()[1])
        self.info(message, *args)

    def debug(self, _message: object, *_args: object, **_options: object) -> None:
        """Check the exception that is being handled."""
        self._context.check(sys.exc_info()[1])

    error = exception = fatal = critical = warning
