"""The overload monitor, and how long a workload continues after its duration."""

from __future__ import annotations

import os
from pathlib import Path
from typing import cast
from unittest.mock import Mock

import pytest
from histories import fault
from waiting import for_s, until, until_async

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config import load_drill
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.run.checks import Terms, make_checkers
from outlast._internal.drill.run.drill import STEP_DOWN_NS, outlast_outage
from outlast._internal.drill.run.load import Load
from outlast._internal.drill.run.overload_monitor import OverloadMonitor
from outlast._internal.drill.run.unaided import PAST_LIMIT_S
from outlast._internal.results.checkers.availability.outage import Outage
from outlast._internal.results.history.history import FaultRecord
from outlast._internal.results.history.lateness import Lateness


def kernel(proc: Path, *, pressure_us: int | None, stolen: int = 0, running: int = 1) -> Path:
    """Write fake kernel statistics into a directory."""
    (proc / "pressure").mkdir(parents=True, exist_ok=True)
    if pressure_us is not None:
        (proc / "pressure/cpu").write_text(
            f"some avg10=0.00 avg60=0.00 avg300=0.00 total={pressure_us}\nfull …\n"
        )
    (proc / "stat").write_text(f"cpu  1 2 3 4 5 6 7 {stolen} 0 0\n")
    (proc / "loadavg").write_text(f"1.00 1.00 1.00 {running}/300 999\n")
    return proc


async def test_pressure_and_steal_time_are_sampled_at_the_start_and_the_end(tmp_path: Path) -> None:
    watch = OverloadMonitor(kernel(tmp_path, pressure_us=1_000_000))
    ticks = os.sysconf("SC_CLK_TCK") * (os.cpu_count() or 1)
    async with watch.running():
        kernel(tmp_path, pressure_us=3_500_000, stolen=2 * ticks)
    first, last = watch.lateness().samples
    assert (last[1] - first[1], last[2] - first[2]) == (2.5, 2)


async def test_without_psi_the_run_queue_length_gives_the_pressure(
    tmp_path: Path,
) -> None:
    watch = OverloadMonitor(kernel(tmp_path, pressure_us=None, running=1000))
    async with watch.running():
        pass
    (start_ns, _, _), (end_ns, wanted_s, _) = watch.lateness().samples
    assert wanted_s == pytest.approx((end_ns - start_ns) / NS_PER_S)


async def test_a_blocked_event_loop_is_recorded(tmp_path: Path) -> None:
    watch = OverloadMonitor(kernel(tmp_path, pressure_us=0))
    async with watch.running():
        await until_async(lambda: watch.ticks > 0, "a first tick")
        began = now_ns()
        until(for_s(0.4), "the loop to be held up")
        await until_async(lambda: watch.lateness().lags, "the lag to be noted")
    assert watch.lateness().lag_s(began, now_ns()) > 0.1


class Acks:
    """A load that reports the given last acknowledgements, one set for each poll."""

    def __init__(self, *looks: int) -> None:
        self.looks = list(looks)
        self.asked = 0

    def slack_ns(self, wanted_ns: int) -> int:
        return 0

    def last_acks(self) -> dict[str, int]:
        """Return the next set. The last one repeats."""
        self.asked += 1
        return {"append": self.looks.pop(0) if len(self.looks) > 1 else self.looks[0]}


def healed(at_ns: int) -> tuple[FaultRecord, ...]:
    one = fault(0)
    return (FaultRecord(one.fault, one.targets, 0, 0, 0, at_ns, True, ""),)


async def test_the_workload_continues_until_an_ack_that_follows_the_step_down_time() -> None:
    now = now_ns()
    load = Acks(now - 1, now, now + STEP_DOWN_NS - 1, now + STEP_DOWN_NS, 0)
    await outlast_outage(cast(Load, load), (Outage(limit=20.0),), healed(now), 30.0)
    assert load.looks == [0]


async def test_a_drills_own_checkers_extend_the_workload_until_the_outage_ends() -> None:
    terms = Terms(load_drill("primary-power-off"), 20.0, 1, {})
    now = now_ns()
    load = Acks(now - 1, now + STEP_DOWN_NS, 0)
    await outlast_outage(cast(Load, load), make_checkers(terms), healed(now), 30.0)
    assert load.looks == [0]


async def test_the_workload_ends_once_the_outage_exceeds_its_limit() -> None:
    now = now_ns()
    load = Acks(now - int((1 + PAST_LIMIT_S) * NS_PER_S))
    await outlast_outage(cast(Load, load), (Outage(limit=1.0),), healed(now), 30.0)
    assert load.asked == 1


@pytest.mark.parametrize(("share", "waits"), [(0.1, False), (0.9, True)])
async def test_on_an_overloaded_machine_an_outage_gets_more_time_to_end(share: float, waits: bool) -> None:
    now = now_ns()
    load = Acks(now - int((1 + PAST_LIMIT_S) * NS_PER_S), now + STEP_DOWN_NS)
    samples = tuple((now + at * NS_PER_S, share * (at + 10), 0.0) for at in range(-10, 1))
    watch = Mock(OverloadMonitor, lateness=lambda: Lateness(samples))
    await outlast_outage(cast(Load, load), (Outage(limit=1.0),), healed(now), 30.0, watch)
    assert (load.asked > 1) is waits


async def test_the_workload_ends_on_time_without_an_outage_check_or_a_healed_fault() -> None:
    load = Acks(0)
    await outlast_outage(cast(Load, load), (), healed(1), 30.0)
    await outlast_outage(cast(Load, load), (Outage(limit=20.0),), (), 30.0)
    assert load.asked == 0
