"""Which rhythms of commits the pauses attribute to the requests. Time is simulated; a real cluster is in nightly."""

from collections import defaultdict
from types import SimpleNamespace

import pytest

from outlast._internal.postgres.application import request_writes

TICK_NS = 10**8
SENT_TICKS = 20
"""How long the requests are sent before the experiment."""


async def caused_changes(tmp_path, monkeypatch, *jobs):
    """Each job is a change, and a function of the tick and the requests' state that says whether it commits."""
    watch, pause_file = SimpleNamespace(work_ns=defaultdict(list), seen_until_ns=0), tmp_path / "pause"

    async def tick(_experiment):
        watch.seen_until_ns += TICK_NS
        is_sending = not pause_file.exists()
        for change, commits in jobs:
            if commits(watch.seen_until_ns // TICK_NS, is_sending):
                watch.work_ns[change].append(watch.seen_until_ns)

    monkeypatch.setattr(request_writes, "now_ns", lambda: watch.seen_until_ns)
    monkeypatch.setattr(request_writes.PauseExperiment, "_poll", tick)
    for _ in range(SENT_TICKS):
        await tick(None)
    experiment = request_writes.PauseExperiment(watch, pause_file, bool, lambda: None)
    return await experiment.caused_changes(0, watch.seen_until_ns + 100 * TICK_NS)


@pytest.mark.parametrize("interval", [1, 10, 50])
@pytest.mark.parametrize("has_worker", [False, True])
async def test_writes_that_follow_the_requests_are_theirs(tmp_path, monkeypatch, interval, has_worker):
    queued = []

    def stores_the_queue(tick, is_sending):
        queued.extend([tick] * is_sending)
        is_storing = tick % interval == 0 and bool(queued)
        if is_storing:
            queued.clear()
        return is_storing

    jobs = [("orders", stores_the_queue), ("beats", lambda _tick, _is_sending: has_worker)]
    assert await caused_changes(tmp_path, monkeypatch, *jobs) == ["orders"]


@pytest.mark.parametrize("busy", [1, 10, 20, 40])
@pytest.mark.parametrize("idle", [0, 10, 20, 25, 30, 40, 50])
async def test_no_rhythm_of_a_job_passes_for_the_requests(tmp_path, monkeypatch, busy, idle):
    job = ("beats", lambda tick, _is_sending: tick % (busy + idle) < busy)
    assert await caused_changes(tmp_path, monkeypatch, job) == []
