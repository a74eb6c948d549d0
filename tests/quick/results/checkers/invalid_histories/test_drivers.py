"""The driver kit's checkers, each shown failing on a history with one planted defect."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

from outlast._internal.postgres.workloads.drivers.checker import ExactlyOnce, Reconnect
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.history import FinalRead, History
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.reading import read_ops
from outlast._internal.results.history.recorder import Recorder
from outlast._internal.results.report.html.losses import loss_groups
from outlast._internal.results.report.html.series import lost_writes

Attempt = tuple[int, float, Outcome | None, str]
"""Order, second, outcome (None: it never ends), error."""


def steady(from_s: int, until_s: int, first: int = 0) -> list[Attempt]:
    return [(first + tick, tick / 4, Outcome.OK, "") for tick in range(from_s * 4, until_s * 4)]


GOOD = steady(1, 5) + steady(27, 50)


def history(
    folder: Path,
    attempts: Sequence[Attempt],
    *,
    extra: Iterable[int] = (),
    missing: Iterable[int] = (),
    setup: str = "pgx-hardened",
) -> History:
    """Return a run of 50 s with an outage from 5 s to 25 s. ``extra`` and ``missing`` alter the final read."""
    rows = []
    for name, its in {setup: attempts, "other-hardened": steady(1, 5, 1000) + steady(25, 50, 1000)}.items():
        with Recorder(folder / name, clients=2) as recorder:
            for order, at_s, outcome, error in its:
                recorder.invoke(outcome is None, recorder.function(f"driver-{name}"), order, int(at_s * 1e9))
                if outcome is not None:
                    recorder.complete(0, recorder.tag(outcome, error=error), 0, int(at_s * 1e9) + 1)
                rows += [order * 2, order * 2 + 1] if outcome is Outcome.OK else []
    values = np.array(sorted([*(set(rows) - set(missing)), *extra]))
    final = FinalRead("n1", 2, 0, 0, {"drivers": values}, ())
    return History(read_ops(folder), final=final, start_ns=10**9, end_ns=50 * 10**9)


def test_a_driver_is_not_blamed_for_the_outage_of_the_cluster(tmp_path: Path) -> None:
    run = history(tmp_path, GOOD)
    finding = Reconnect(10, ("pgx-hardened", "libpq-hardened")).check(run, 0)
    assert (finding.verdict, finding.value) == (Verdict.PASS, 2.0)
    assert "1 skipped because the toolchain is not installed: libpq-hardened" in finding.summary
    assert ExactlyOnce().check(run, 0).verdict is Verdict.PASS


@pytest.mark.parametrize(
    ("attempts", "words"),
    [
        (steady(1, 5), "never recovered"),
        (steady(1, 5) + steady(40, 50), "slow to reconnect"),
        ([*GOOD, (500, 5, None, "")], "1 hung"),
        ([*GOOD, *((500, s, Outcome.FAIL, "25006 no") for s in (26.1, 49.1))], "stayed on a read-only node"),
    ],
)
def test_a_driver_that_is_late_fails(tmp_path: Path, attempts: list[Attempt], words: str) -> None:
    finding = Reconnect(10).check(history(tmp_path, attempts), 0)
    assert (finding.verdict, finding.summary) == (Verdict.FAIL, f"pgx-hardened ({words})")


@pytest.mark.parametrize(
    ("more", "extra", "missing", "words"),
    [
        ([], [], [20, 21], "1 lost"),
        ([], [], [21], "1 partially written"),
        ([(10, 2.4, Outcome.INFO, "08006")], [20, 21], [], "1 duplicated"),
        ([], [20, 21], [], "1 duplicated, 1 applied without the program's knowledge"),
        ([(500, 6, Outcome.FAIL, "08006")], [1000, 1001], [], "1 applied without the program's knowledge"),
    ],
)
def test_an_order_that_is_not_stored_exactly_once_fails(tmp_path, more, extra, missing, words) -> None:
    finding = ExactlyOnce().check(history(tmp_path, GOOD + more, extra=extra, missing=missing), 0)
    assert (finding.verdict, finding.summary) == (Verdict.FAIL, f"pgx-hardened ({words})")


def test_an_order_with_an_unknown_outcome_may_be_present_or_absent(tmp_path: Path) -> None:
    unknown: list[Attempt] = [(500, 5, Outcome.INFO, "08006"), (501, 6, Outcome.INFO, "08006")]
    assert (
        ExactlyOnce().check(history(tmp_path, GOOD + unknown, extra=[1000, 1001]), 0).verdict is Verdict.PASS
    )


@pytest.mark.parametrize(
    ("setup", "verdict"), [("pgx-documented", Verdict.PASS), ("your-program", Verdict.FAIL)]
)
def test_a_failure_to_reconnect_is_always_named_but_fails_only_the_users_program(
    tmp_path: Path, setup: str, verdict: Verdict
) -> None:
    finding = Reconnect(10).check(history(tmp_path, steady(1, 5), setup=setup), 0)
    assert finding.verdict is verdict
    assert f"{setup} (never recovered)" in finding.summary


def test_a_run_that_ended_too_soon_or_was_not_read_back_is_unknown(tmp_path: Path) -> None:
    run = history(tmp_path, steady(1, 5))
    assert Reconnect(10).check(replace(run, end_ns=30 * 10**9), 0).verdict is Verdict.UNKNOWN
    assert ExactlyOnce().check(replace(run, final=None), 0).verdict is Verdict.UNKNOWN


def test_a_run_in_which_no_configuration_counts_is_invalid(tmp_path: Path) -> None:
    run = history(tmp_path, GOOD)
    run = replace(run, ops=replace(run.ops, f_names=("driver-go-pq-documented", "driver-pgx-documented")))
    for checker in (ExactlyOnce(), Reconnect(10)):
        assert checker.check(run, 0).verdict is Verdict.INVALID
        assert replace(checker, named=("go-pq-documented",)).check(run, 0).verdict is Verdict.PASS


def test_reports_show_a_lost_order_and_the_node_that_still_has_it(tmp_path: Path) -> None:
    run = history(tmp_path, GOOD, missing=[20, 21])
    strays = {"n2": {"drivers": np.array([20, 21])}, "n3": {"drivers": np.array([10, 11])}}
    run = replace(run, final=replace(run.final, strays=strays))
    assert run.ops.value[lost_writes(run)].tolist() == [10]
    assert [group.where for group in loss_groups(run)] == ["the data is still on n2"]
