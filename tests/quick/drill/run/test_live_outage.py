"""The outage that is shown during a run is the one that its verdict reports."""

from __future__ import annotations

import contextlib
import json
import random
from dataclasses import asdict, replace
from pathlib import Path

import pytest

from outlast._internal.drill.run.live_outage import OutageMeter
from outlast._internal.results.checkers.availability.outage import Outage, longest_gap
from outlast._internal.results.checkers.availability.requests import REQUESTS, Access, OnRequests, Requests
from outlast._internal.results.checkers.base import Checker
from outlast._internal.results.checkers.combined import Combined
from outlast._internal.results.history import live_samples
from outlast._internal.results.history.history import FaultRecord, History
from outlast._internal.results.history.live import FILE, Live
from outlast._internal.results.history.live_samples import (
    SAMPLES_FILE,
    SAMPLES_KEPT,
    SampleWriter,
    read_samples,
)
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.reading import read_ops
from outlast._internal.results.history.recorder import Recorder

MS = 1_000_000
START_NS = 1000 * MS
FAULT_MS = 5000
END_MS = 12_000
WRITES = OnRequests(Outage(REQUESTS), Requests(access=Access.WRITES))


def replay(folder: Path, checkers: list[Checker], down_ms: int, *, hangs: bool, seed: int) -> OutageMeter:
    """Record a load whose writes are down for a time after the fault, while reads and a pinned client succeed.

    The writes also stall for 3 s before the fault. The meter reads at irregular intervals.
    """
    chance, meter = random.Random(seed), OutageMeter(folder, START_NS, checkers)
    with contextlib.ExitStack() as stack:
        writer, reader, probe = (
            stack.enter_context(Recorder(folder / name, clients=1, first_process=number))
            for number, name in enumerate(("append", "read-load", "append-at-pg-node-1"))
        )
        is_open = False
        for at_ms in range(0, END_MS, 20):
            at_ns = START_NS + at_ms * MS
            for other, function in ((reader, "read"), (probe, "append")):
                other.invoke(0, other.function(function), -at_ms, at_ns)
                other.complete(0, other.tag(Outcome.OK), 0, at_ns + MS)
            is_down = 1000 <= at_ms < 4000 or FAULT_MS <= at_ms < FAULT_MS + down_ms
            if not is_open:
                writer.invoke(0, writer.function("append"), at_ms, at_ns)
            is_open = is_down and hangs
            if not is_open:
                writer.complete(0, writer.tag(Outcome.FAIL if is_down else Outcome.OK), 0, at_ns + MS)
            if chance.random() < 0.04:
                meter.advance(at_ns + 2 * MS)
                if is_down and at_ms > FAULT_MS + 200:
                    assert meter.current_s(at_ns) == pytest.approx((at_ms - FAULT_MS) / 1000, abs=0.001)
        meter.advance(START_NS + END_MS * MS)
        if is_open:
            writer.complete(0, writer.tag(Outcome.INFO), 0, START_NS + (END_MS + 500) * MS)
    return meter


@pytest.mark.parametrize("hangs", [False, True], ids=["refused", "hanging"])
@pytest.mark.parametrize("down_ms", [60, 2600, END_MS])
@pytest.mark.parametrize(
    "checkers",
    [[Outage("append")], [Combined({"a": WRITES, "b": Outage("append")})], []],
    ids=["unique-writes", "combined", "no-check"],
)
def test_the_live_outage_is_the_verdicts(
    tmp_path: Path, checkers: list[Checker], down_ms: int, hangs: bool
) -> None:
    meter = replay(tmp_path, checkers, down_ms, hangs=hangs, seed=down_ms)
    fault_ns, end_ns = START_NS + FAULT_MS * MS, START_NS + END_MS * MS
    fault = FaultRecord("process_kill", ("a",), fault_ns, fault_ns, fault_ns, None, True, "")
    history = History(replace(read_ops(tmp_path), probes=(2,)), (fault,), start_ns=START_NS, end_ns=end_ns)
    verdicts_s = longest_gap(history).seconds
    assert verdicts_s == pytest.approx(min(down_ms, END_MS - FAULT_MS) / 1000, abs=0.002)
    assert meter.longest_s(end_ns, fault.started_ns) == pytest.approx(verdicts_s, abs=1e-9)


def test_time_without_requests_is_not_an_outage(tmp_path: Path) -> None:
    meter = OutageMeter(tmp_path, START_NS, [Outage("append")])
    with Recorder(tmp_path / "append", clients=1) as writer:
        for at_ns in (START_NS, START_NS + 9000 * MS):
            meter.advance(at_ns)
            assert meter.current_s(at_ns) == 0
            writer.invoke(0, writer.function("append"), at_ns, at_ns)
            writer.complete(0, writer.tag(Outcome.OK), 0, at_ns + 5 * MS)
        meter.advance(START_NS + 9010 * MS)
    assert meter.longest_s(START_NS + 9010 * MS) == pytest.approx(0.005)


def test_the_samples_of_a_long_run_stay_small_and_a_torn_line_is_skipped(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    live = Live("r", "lab", "soak", "patroni", "load", 1)
    (tmp_path / FILE).write_text(json.dumps(asdict(live)))
    writer, seconds = SampleWriter(tmp_path), iter(range(1000, 10**9, 1000))
    monkeypatch.setattr(live_samples, "wall_ms", lambda: next(seconds))
    for _ in range(5 * SAMPLES_KEPT):
        writer.add(live)
    with (tmp_path / SAMPLES_FILE).open("a") as file:
        file.write('{"at_ms": 1')
    samples = read_samples(tmp_path, "lab", 0)
    assert SAMPLES_KEPT <= len(samples) <= 2 * SAMPLES_KEPT
    assert samples[-1] == (5 * SAMPLES_KEPT * 1000, live)
