"""Throttles a disk to a maximum number of operations or bytes per second.

The kernel enforces the limit on the loop device for every process, so a commit waits in fdatasync as it would
on a worn or shared disk. To verify the fault, a probe on the host times a synced write or an uncached read,
which must take about as long as the limit implies.
"""

from __future__ import annotations

import random
import statistics
from collections.abc import Mapping
from dataclasses import asdict
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.drill.faults.base import (
    Effect,
    End,
    Fault,
    Injection,
    Mechanism,
    Param,
    number,
    of_target,
)
from outlast._internal.drill.faults.disk.disk_fault import DiskFault, disk_of
from outlast._internal.lab.hosts.base import Ability, DiskPace, Program
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.history.history import Ending

PAGE_BYTES: Final = 4096
PROBE_BYTES_MAX: Final = 4 * 1024 * 1024
LEAST: Final = {"write_iops": 1, "read_iops": 1, "write_bps": PAGE_BYTES, "read_bps": PAGE_BYTES}
MOST: Final = 2**31
TIMES: Final = (3, 6)
"""The minimum and maximum number of timed operations in a probe.

The first operation is discarded, because the kernel allows an initial burst.
"""

LOOK_S: Final = 1.0
SHOWN_SHARE: Final = 0.5
"""The fraction of the expected latency that a probe must measure for the limit to count as effective.

It is below 1 because an operation can start at any point in the kernel's throttling time slice.
"""


class DiskSlow(DiskFault):
    """Throttles a disk. The limits survive a power loss, and healing removes them."""

    name = "disk_slow"
    about = "throttle the disk that holds a node's data and WAL"
    mechanism = Mechanism.CGROUP
    params = (
        Param("write_iops", 20, "1/s", "maximum writes per second, including flushes (0 for no limit)"),
        Param("write_bps", 0, "bytes/s", "maximum write throughput (0 for no limit)"),
        Param("read_iops", 0, "1/s", "maximum uncached reads per second (0 for no limit)"),
        Param("read_bps", 0, "bytes/s", "maximum uncached read throughput (0 for no limit)"),
    )

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why the fault is unavailable, or None. It needs dedicated disks that the kernel can throttle."""
        return super().unavailable_reason(cluster) or cluster.lab.lacks(Ability.DISK_PACE)

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject limits that are out of range, and require at least one limit."""
        checked(params)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Measure each disk's latency before the fault.

        Raises HostError if a disk is already so slow that the limit would have no measurable effect.
        """
        pace = checked(params)
        before: dict[str, JSON] = {}
        for target in targets:
            disk_of(cluster, target)
            times_ms = {what: await took_ms(cluster, target, pace, what) for what in wanted(pace)}
            for what, ms in times_ms.items():
                if ms >= SHOWN_SHARE * expected_ms(pace, what):
                    raise HostError(
                        f"{target}: a {what} already takes {ms:.1f} ms, so this limit would have no measurable effect",
                        hint="set a lower limit",
                    )
            before[target] = {what: round(ms, 3) for what, ms in times_ms.items()}
        means: list[JSON] = list({disk_of(cluster, target).pace_means for target in targets})
        return Injection(self.name, targets, params, {"before_ms": before, "mechanisms": means})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        for target in injection.targets:
            await disk_of(cluster, target).set_pace(checked(injection.params))

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Time writes or reads on each host, and compare the latency with what the limits imply."""
        pace, evidence = checked(injection.params), []
        for target in injection.targets:
            before = of_target(injection, "before_ms", target)
            for what in wanted(pace):
                try:
                    ms = await took_ms(cluster, target, pace, what)
                except HostError as error:
                    return Effect(None, error.message)
                was = before.get(what) if isinstance(before, Mapping) else None
                how = "fdatasync" if what == "write" else "uncached read"
                evidence.append(
                    f"{target}: {how} of {probe_bytes(pace, what):,} bytes took {ms:.1f} ms ({was} ms before the "
                    "fault)"
                )
                if ms < SHOWN_SHARE * expected_ms(pace, what):
                    return Effect(False, evidence[-1])
        return Effect(True, "; ".join(evidence))

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Report that the fault ended early (``LEAKED``) if the I/O limits are no longer set.

        The disk is not timed again, because that would use up part of its I/O allowance.
        """
        (target,) = injection.targets
        return (
            End(Ending.LEAKED, f"the disk of {target} is no longer throttled")
            if disk_of(cluster, target).pace is None
            else None
        )

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        for target in injection.targets:
            await disk_of(cluster, target).set_pace(None)


def checked(params: Mapping[str, JSON]) -> DiskPace:
    """Validate the parameters and return the I/O limits that they specify. Raises ConfigError."""
    limits = {}
    for name, least in LEAST.items():
        value = number(params, name)
        if value and not (value == int(value) and least <= value <= MOST):
            raise ConfigError(
                f"{name} must be 0 (no limit) or an integer from {least} to {MOST}, got {value:g}"
            )
        limits[name] = int(value)
    if not any(limits.values()):
        raise ConfigError(f"disk_slow requires at least one limit, but {', '.join(LEAST)} are all 0")
    return DiskPace(**limits)


def wanted(pace: DiskPace) -> list[str]:
    """Return which of "write" and "read" have a limit."""
    return [what for what in ("write", "read") if expected_ms(pace, what)]


def probe_bytes(pace: DiskPace, what: str) -> int:
    """Return the size of each timed write or read: what the limit allows in 1/8 s, but from one page to 4 MiB."""
    _iops, bps = _limits(pace, what)
    return max(PAGE_BYTES, min(PROBE_BYTES_MAX, bps // 8 // PAGE_BYTES * PAGE_BYTES))


def expected_ms(pace: DiskPace, what: str) -> float:
    """Return the minimum duration of one probe operation under sustained load, or 0 if there is no limit."""
    iops, bps = _limits(pace, what)
    return max(1000 / iops if iops else 0.0, 1000 * probe_bytes(pace, what) / bps if bps else 0.0)


def _limits(pace: DiskPace, what: str) -> tuple[int, int]:
    limits = asdict(pace)
    return limits[f"{what}_iops"], limits[f"{what}_bps"]


async def took_ms(cluster: Cluster, target: str, pace: DiskPace, what: str) -> float:
    """Return the median duration, in ms, of several writes or reads on a host's disk. Raises HostError."""
    arguments = [what, str(probe_bytes(pace, what)), *map(str, TIMES), str(LOOK_S)]
    program = Program(
        "time-disk",
        ["outlast._internal.drill.faults.process.host_agents:time_disk", *arguments],
        "log/fault.log",
        module=True,
        host_time=False,
    )
    host = cluster.lab.hosts[target]
    if not host.is_on:
        raise HostError(f"cannot measure disk latency on {target}: the host is powered off")
    patience_s = 10 + 2 * (TIMES[0] + 2) * max(expected_ms(pace, what) for what in ("write", "read")) / 1000
    try:
        done = await host.run(program, timeout_s=patience_s)
    except TimeoutError as error:
        raise HostError(f"{target}: the disk did not respond within {patience_s:g} s") from error
    if done.code != 0:
        raise HostError(f"cannot measure disk latency on {target}: {done.stderr.strip()}")
    return statistics.median(float(word) for word in done.stdout.split()[1:])


FAULTS: Final[tuple[Fault, ...]] = (DiskSlow(),)
