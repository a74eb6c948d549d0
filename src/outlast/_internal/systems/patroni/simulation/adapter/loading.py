"""Loads a private copy of Patroni for the simulation, with simulated threads, DCS, PostgreSQL and watchdog."""

from __future__ import annotations

import enum
import functools
import inspect
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from outlast._internal.systems.patroni.simulation.adapter import dcs, programs, rest, shortcuts, sql, threads
from outlast._internal.systems.patroni.simulation.adapter.configuration import (
    PatroniConfig,
    ServerConfigHandler,
)
from outlast._internal.systems.patroni.simulation.adapter.context import Context, PatroniLog, nothing
from outlast._internal.systems.patroni.simulation.adapter.sandbox import Sandbox, stand_in


class CallbackName(enum.StrEnum):
    """The events for which Patroni would run a callback."""

    NOOP = enum.auto()
    ON_START = enum.auto()
    ON_STOP = enum.auto()
    ON_RESTART = enum.auto()
    ON_RELOAD = enum.auto()
    ON_ROLE_CHANGE = enum.auto()


class _IdleShutdownGuard:
    """Replaces the thread that, since Patroni 4.1.6, stops PostgreSQL if the main thread is stuck after SIGTERM.

    A simulated SIGTERM always interrupts the main thread, so the guard never has to act.
    """

    start = notify = extend_grace = finish = staticmethod(nothing)

    def __init__(self, **_callbacks: object) -> None:
        pass

    def claim_normal(self) -> bool:
        return True

    def owns_stop(self) -> bool:
        return False


def load_patroni(
    package: Path, context: Context, dynamic: Mapping[str, Any], *, can_rewind: bool, has_watchdog: bool
) -> Callable[[PatroniConfig], Any]:
    """Load Patroni from a package directory. Return a function that creates the current simulated node's daemon."""
    tools = programs.ServerPrograms(context, can_rewind=can_rewind)
    sandbox = Sandbox(package, context.checked(tools.open))
    shortcuts.install(sandbox)
    threads.install(sandbox, context.clock)
    dcs.install(sandbox, context)
    sql.install(sandbox, context)
    programs.install(sandbox, context, tools)
    logger = _install_process(sandbox, context)
    _install_postgresql(sandbox, context)
    errors = sandbox.load("patroni.exceptions")
    context.expected += (
        errors.DCSError,
        errors.PostgresException,
        sandbox.load("patroni.utils").RetryFailedError,
    )
    # A real Patroni also raises QuorumError if its quorum state is inconsistent. The error is not a simulation bug.
    context.expected += (sandbox.load("patroni.quorum").QuorumError,)
    dcs.connect(sandbox, context)
    rest.connect(sandbox, context)
    _install_watchdog(sandbox, context, errors.WatchdogError, is_there=has_watchdog)
    shortcuts.connect(sandbox, dynamic)
    sandbox.load("patroni.postgresql").data_directory_is_empty = lambda _path: not context.server.has_data
    sandbox.load("patroni.ha")
    main = sandbox.load("patroni.__main__")
    main.ShutdownGuard = _IdleShutdownGuard
    daemon = main.Patroni
    if "patroni_logger" in inspect.signature(daemon).parameters:
        return functools.partial(daemon, patroni_logger=logger)
    return daemon  # type: ignore[no-any-return]


def _install_process(sandbox: Sandbox, context: Context) -> object:
    """Replace process-wide facilities: logging, signals and configuration. Return the ``PatroniLogger`` stub."""
    log, call_peer = PatroniLog(context), rest.client(context)
    manager = stand_in(
        queue_size=0,
        NORMAL_LOG_QUEUE_SIZE=2,
        **dict.fromkeys(
            ("start", "shutdown", "reload_config", "update_loggers", "report_shutdown_timeout"), nothing
        ),
    )
    sandbox.modules |= {
        "sys": stand_in(**vars(sys) | {"modules": sandbox.modules}),
        "signal": stand_in(signal=nothing, SIGHUP=1, SIGTERM=15),
        "platform": stand_in(system=lambda: "Linux", python_version=lambda: "3"),
        "logging": stand_in(getLogger=lambda _name: log, DEBUG=10),
        "patroni.log": stand_in(PatroniLogger=lambda: manager),
        "patroni.config": stand_in(Config=PatroniConfig, ROLE_CONFIG_SUFFIX_MAP={}),
        "patroni.request": stand_in(PatroniRequest=lambda *_config: call_peer, get=None),
    }
    return manager


def _install_postgresql(sandbox: Sandbox, context: Context) -> None:
    def handler(postgresql: object, config: dict[str, Any]) -> ServerConfigHandler:
        made = ServerConfigHandler(context, sandbox.load("patroni.global_config"), postgresql, config)
        sync = sandbox.load("patroni.postgresql.sync")
        made._strict_placeholder = getattr(sync, "SYNC_STRICT_PLACEHOLDER", "*")  # since Patroni 5
        return made

    def modified_at(history_file: str) -> float | None:
        is_there = int(Path(history_file).stem, 16) == context.server.branch.timeline > 1
        return context.clock.now if is_there else None

    slots = stand_in(
        schedule=nothing,
        on_promote=nothing,
        sync_replication_slots=nothing,
        process_permanent_slots=nothing,
        update_synchronized_standby_slots=nothing,
        handle_manage_sync_slots_toggle=nothing,
        pg_replication_slots_query=lambda _use_function: "",
    )
    sandbox.modules |= {
        "patroni.postgresql.config": stand_in(ConfigHandler=handler, mtime=modified_at),
        "patroni.postgresql.slots": stand_in(SlotsHandler=lambda _postgresql: slots),
        "patroni.postgresql.callback_executor": stand_in(
            CallbackAction=CallbackName, CallbackExecutor=nothing
        ),
    }


def _install_watchdog(sandbox: Sandbox, context: Context, error: type[Exception], *, is_there: bool) -> None:
    class MissingDevice(sandbox.load("patroni.watchdog.base").WatchdogBase):  # type: ignore[misc]
        close: Callable[..., object] = staticmethod(nothing)
        keepalive = get_timeout = close

        def open(self) -> None:
            raise error("this watchdog device does not exist in a lab")

    class Device(MissingDevice):
        is_healthy, is_running = True, False

        def open(self) -> None:
            self._timer, self.is_running = context.daemons[context.node].watchdog, True

        def close(self) -> None:
            if self.is_running:
                self._timer.disarm()
            self.is_running = False

        def keepalive(self) -> None:
            if not self.is_running:
                raise error("Watchdog device is closed")
            self._timer.feed()

        def has_set_timeout(self) -> bool:
            return True

        def set_timeout(self, timeout_s: int) -> None:
            self._timer.timeout_s = timeout_s
            self._timer.feed()

        def get_timeout(self) -> int:
            return int(self._timer.timeout_s)

    sandbox.modules["patroni.watchdog.linux"] = stand_in(
        TestingWatchdogDevice=Device if is_there else MissingDevice, LinuxWatchdogDevice=MissingDevice
    )
    context.expected += (error,)
