"""Cheap probes that several faults use to check whether they are still active."""

from __future__ import annotations

import os
import time
from collections.abc import Collection

from outlast._internal.base.clock import now_ns
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.faults.base import Effect, End
from outlast._internal.drill.faults.host.host_state import booted
from outlast._internal.drill.faults.proofs import (
    SignalledProcesses,
)
from outlast._internal.lab.hosts.base import Host
from outlast._internal.results.history.history import Ending


async def booted_ns(host: Host) -> int | None:
    """Return the monotonic time, in ns, at which a host was last powered on, or None if off or unknown."""
    ticks = await booted(host)
    if ticks is None:
        return None
    uptime_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME) - ticks * NS_PER_S // os.sysconf("SC_CLK_TCK")
    return now_ns() - uptime_ns


async def pause_ended(host: Host, pids: Collection[int], what: str) -> End | None:
    """Return how a SIGSTOP pause of these processes has ended, or None if they are still stopped.

    The ending is ``LEAKED`` if any of the processes is running again, and ``RECOVERED`` if all of them were
    killed.
    """
    states = await _states(host, pids) if host.is_on else {}
    return SignalledProcesses(what, host.name, pids, states, pauses=True).end()


async def signal_effect(host: Host, pids: Collection[int], what: str, *, pauses: bool) -> Effect:
    """Return whether a signal has suspended or ended these processes."""
    return SignalledProcesses(what, host.name, pids, await _states(host, pids), pauses).effect()


async def _states(host: Host, pids: Collection[int]) -> dict[int, str]:
    """Return the state letter of each of these processes that is alive."""
    alive = (process for process in await host.processes() if process.state not in "ZX")
    return {process.pid: process.state for process in alive if process.pid in pids}


def power_ended(host: Host) -> End | None:
    """Return a ``LEAKED`` ending (the power-off ended too early) if the host is on again, and otherwise None."""
    return End(Ending.LEAKED, f"{host.name} is powered on again") if host.is_on else None
