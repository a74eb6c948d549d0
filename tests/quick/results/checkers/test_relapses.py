"""While one fault lasts, only a steady period of service ends an outage."""

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest
from histories import Row, Story, fault, s

from outlast._internal.drill.run import unaided
from outlast._internal.results.checkers.availability.outage import Outage
from outlast._internal.results.history.connections import ConnectionAttempt
from outlast._internal.results.history.lateness import Lateness
from outlast._internal.results.history.op import UNSENT, Outcome
from outlast._internal.results.history.store import RunDocument, load_run, save_run


def cut(at_s=2, healed_s=72, name="net_partition"):
    return replace(fault(at_s, name), healing_ns=s(healed_s), healed_ns=s(healed_s))


def run(is_down, *faults, error="", every_ms=100, end_s=85):
    """Return a history in which a write fails if ``is_down`` is true of its time."""
    rows = []
    for at_ms in range(0, int(end_s * 1000), every_ms):
        row = Row(at_ms, at_ms / 1000)
        rows.append(replace(row, outcome=Outcome.FAIL, error=error) if is_down(row.at) else row)
    return Story(rows, faults=list(faults or [cut()]), end=end_s).history()


def flapping(up_s, period_s=5):
    return lambda at_s: 3 <= at_s < 73 and (at_s - 3) % period_s < period_s - up_s - 0.01


def judged(history):
    return Outage(limit=45).check(history, 0)


@pytest.mark.parametrize(("up_s", "period_s"), [(0.1, 5), (3.5, 5), (4.5, 5), (0.1, 1), (1, 10)])
def test_brief_recoveries_do_not_end_an_outage(up_s, period_s):
    finding = judged(run(flapping(up_s, period_s)))
    assert finding.verdict == "fail"
    assert finding.value == pytest.approx(70 - up_s, abs=1.1)
    assert "brief recoveries" in finding.summary


def test_a_steady_period_ends_an_outage_where_it_begins():
    assert judged(run(flapping(7, 10))).value == 3.001


@pytest.mark.parametrize("background", [[], [cut(name="net_delay")]])
def test_each_cut_of_a_flapping_network_is_a_fault_of_its_own(background):
    cuts = [cut(at_s, at_s + 3) for at_s in range(3, 73, 5)]
    assert judged(run(flapping(1), *background, *cuts)).value == 4.001


def test_a_run_that_ends_in_a_brief_recovery_does_not_pass():
    assert judged(run(flapping(3), fault(2), end_s=22)).verdict == "unknown"


def test_new_connections_must_be_steady_too():
    is_down = flapping(1)
    attempts = [
        ConnectionAttempt(s(half / 2), s(half / 2 + 0.01), "refused" if is_down(half / 2) else "committed")
        for half in range(170)
    ]
    finding = judged(replace(run(lambda _: False), connections=tuple(attempts)))
    assert (finding.verdict, finding.value) == ("fail", 68.51)


@pytest.mark.parametrize("error", [UNSENT, "40001: could not serialize access"])
def test_busy_clients_and_conflicts_are_not_relapses(error):
    assert judged(run(flapping(4), error=error)).value == 1.001


def test_a_sparse_workloads_stale_connections_are_not_relapses():
    assert judged(run(lambda at_s: at_s in (4, 8, 16, 24), every_ms=4000)).value == 8.001


@pytest.mark.parametrize(
    ("before_s", "took_s", "name", "is_stalled", "verdict"),
    [
        (0.01, 4.9, "net_partition", False, "fail"),
        (0.01, 4.9, "net_partition", True, "pass"),
        (0.01, 4.9, "disk_slow", False, "pass"),
        (0.01, 2.0, "net_partition", False, "pass"),
        (1.90, 4.9, "net_partition", False, "pass"),
    ],
)
def test_hangs_are_relapses_but_slowness_is_not(before_s, took_s, name, is_stalled, verdict):
    waits = [Row(at_s, at_s, took_s) for at_s in range(3, 73, 5)]
    history = Story([Row(0, 0, before_s), *waits], faults=[cut(name=name)], end=85).history()
    lags = tuple((s(row.at + 4), 3.0) for row in waits if is_stalled)
    assert judged(replace(history, lateness=Lateness(lags=lags))).verdict == verdict


def test_a_stored_run_keeps_the_definition_that_it_was_judged_by(tmp_path):
    save_run(tmp_path, run(flapping(1)), RunDocument("d", "patroni", "fast", 1, "", ""))
    assert judged(load_run(tmp_path)[0]).value == 69.001
    stored = json.loads((tmp_path / "run.json").read_text())
    del stored["steady_s"]
    (tmp_path / "run.json").write_text(json.dumps(stored))
    assert judged(load_run(tmp_path)[0]).value == 4.001


@pytest.mark.parametrize(
    ("is_down", "limit_s", "has_recovered", "healed_s"),
    [
        (lambda _: False, 40, True, 5),
        (lambda at_s: 3 <= at_s < 4.5, 8, True, 6),
        (lambda at_s: 3 <= at_s < 4.5, 40, True, 10),
        (lambda at_s: 3 <= at_s < 4.5 or 8 <= at_s < 9, 40, True, 15.5),
        (flapping(3.5), 40, False, 48.5),
    ],
    ids=["undisturbed", "short-timeouts", "sound", "one-relapse", "flapping"],
)
async def test_a_fault_is_held_until_service_is_steady(
    monkeypatch, is_down, limit_s, has_recovered, healed_s
):
    clock = SimpleNamespace(at_s=5.0)

    async def sleep(length_s):
        clock.at_s += length_s

    monkeypatch.setattr(unaided, "now_ns", lambda: s(clock.at_s))
    monkeypatch.setattr(unaided, "asyncio", SimpleNamespace(sleep=sleep))
    load = SimpleNamespace(
        last_acks=lambda: {"append": s(clock.at_s)}, recent_history=lambda: run(is_down, end_s=clock.at_s)
    )
    clients = unaided.ClientRecovery(load, [Outage(limit=limit_s)], usual_s=30)
    assert await clients.before_healing(fault(2), [fault(2)]) is has_recovered
    assert clock.at_s == healed_s
