"""A faulted run is compared with its control, second by second, until the result is known."""

import numpy as np
import pytest

from outlast._internal.postgres.application.control.measures import PeriodComparison
from outlast._internal.postgres.application.control.observation import LastingDeviations
from outlast._internal.postgres.application.control.output_lines import words_of
from outlast._internal.postgres.application.control.tolerance import RunAges
from outlast._internal.postgres.application.control.trace import MeasuredSeconds
from outlast._internal.results.history.comparison import MeasureKind as Kind

FAULT, RESUMED, DUE, WINDOW = 20, 30, 50, 15
AGE = np.arange(200.0)
STEADY = np.full(200, 10.0)
WRITES = Kind.WRITES, "insert orders"


def faulted(before, after=None):
    return np.where(AGE < FAULT, before, np.where(AGE < RESUMED, 0, before if after is None else after))


def result(own, control, waits=0, control_waits=0):
    lasting = LastingDeviations(DUE)
    for end in range(RESUMED + WINDOW, len(AGE)):
        runs = [
            MeasuredSeconds(
                0,
                end,
                {key: values[:end] * 1.0 for key, values in run.items()},
                tuple((share + 0 * AGE)[:end]),
            )
            for run, share in ((own, waits), (control, control_waits))
        ]
        ages = RunAges(FAULT, RESUMED, end, WINDOW)
        deviations = PeriodComparison(*runs, ages).deviations
        results = lasting.results(deviations, ages)
        if results and all(deviations[measure].is_starved for measure in results):
            return "starved"
        if results is not None:
            return min(results.values(), default="same")
    pytest.fail("the observation does not end")


def bursts(rng):
    return np.concatenate([[30] * rng.integers(1, 4) + [0] * rng.integers(2, 9) for _ in range(70)])[:200]


SOUND = {
    "random arrivals": lambda rng: rng.poisson(5, 200),
    "rare work": lambda rng: rng.poisson(0.15, 200),
    "bursts": bursts,
    "a job every 13 s": lambda rng: 50 * (rng.integers(13) == AGE % 13),
    "a cache that fills": lambda rng: rng.poisson(10 * np.exp(-AGE / 8)),
    "waves": lambda rng: 10 + 8 * np.sin(AGE / 4 + rng.uniform(0, 6)),
}


@pytest.mark.parametrize("name", SOUND)
def test_the_controls_own_variation_is_tolerated(name):
    rng, sample = np.random.default_rng(1), SOUND[name]
    assert {result({WRITES: faulted(sample(rng))}, {WRITES: sample(rng)}) for _ in range(50)} == {"same"}


@pytest.mark.parametrize(
    ("after", "expected"),
    [
        pytest.param(0, "different", id="stopped"),
        pytest.param(7.5, "different", id="one of four lost"),
        pytest.param(8.7, "doubtful", id="slightly slower"),
        pytest.param(20, "different", id="started twice"),
        pytest.param(np.where(AGE < 44, 17, 10), "same", id="works off a backlog"),
        pytest.param(np.where((AGE > 42) & (AGE < 53), 0, 10), "same", id="a purge meets the outage's gap"),
        pytest.param(np.where(AGE < 48, 2, 10), "same", id="back within the limit"),
        pytest.param(np.where(AGE < 65, 2, 10), "different", id="back too late"),
    ],
)
def test_a_steady_rate(after, expected):
    assert result({WRITES: faulted(STEADY, after)}, {WRITES: STEADY}) == expected


def test_a_periodic_job_that_now_runs_twice():
    job = AGE % 5 == 0
    assert result({WRITES: faulted(job, 2 * job)}, {WRITES: job}) == "different"


def test_work_that_also_ends_in_the_control_is_no_failure():
    assert result({WRITES: faulted(STEADY, 0)}, {WRITES: STEADY * (AGE < 26)}) == "same"


@pytest.mark.parametrize(
    ("own", "control", "expected"),
    [
        (np.maximum(0, AGE - RESUMED), 0 * AGE, "different"),
        (np.maximum(0, AGE - RESUMED), AGE, "same"),
        (faulted(2, 10), 2 + 0 * AGE, "same"),
        (faulted(0, np.maximum(0, 100 - AGE)), 0 * AGE, "same"),
    ],
    ids=["piles up", "grows in both", "higher but flat", "drains"],
)
@pytest.mark.parametrize("kind", [Kind.ROWS, Kind.SESSIONS, Kind.OLDEST_TRANSACTION])
def test_a_level(kind, own, control, expected):
    assert result({(kind, ""): own}, {(kind, ""): control}) == expected


@pytest.mark.parametrize(
    ("queries", "sessions", "others", "expected"),
    [(7, 3, 0, "different"), (10, 2, 0, "same"), (7, 4, 0, "same"), (0, 0, 10, "same")],
    ids=["a thread died", "a smaller pool", "a slower machine", "another process leads"],
)
def test_the_work_of_a_process(queries, sessions, others, expected):
    own = {
        (Kind.QUERIES, "a"): faulted(10, queries),
        (Kind.BUSY_SESSIONS, "a"): faulted(4, sessions),
        (Kind.QUERIES, "b"): faulted(0, others),
    }
    assert result(own, {(Kind.QUERIES, "a"): STEADY, (Kind.BUSY_SESSIONS, "a"): 4 + 0 * AGE}) == expected


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ("job 7f3a done", "job 19c2 failed: connection closed", "different"),
        ("job 7 done", "job 8 skipped", "different"),
        ("Fri 10:59 job 7 done in 3 ms", "Sat 11:00 job 8 done in 2 s", "same"),
        ("stats ok=5", "stats ok=9 errors=3", "same"),
        ("stats ok=5 last=None", "stats ok=9 last=connection refused", "same"),
        ("mail sent", "", "doubtful"),
    ],
)
def test_output_that_recurs(before, after, expected):
    old, new = (Kind.OUTPUT, words_of(before)), (Kind.OUTPUT, words_of(after))
    own = {old: faulted(STEADY, 0)}
    if after:
        own[new] = own.get(new, 0) + faulted(0, STEADY)
    assert result(own, {old: STEADY}) == expected


@pytest.mark.parametrize(
    ("errors", "control", "expected"),
    [
        (AGE % 12 == 0, 0 * AGE, "different"),
        (AGE == 35, 0 * AGE, "same"),
        (AGE % 3 == 0, AGE % 4 == 0, "same"),
    ],
    ids=["a rare job keeps failing", "one stale connection", "usual errors"],
)
def test_server_errors(errors, control, expected):
    assert result({(Kind.ERRORS, "x"): faulted(control, errors)}, {(Kind.ERRORS, "x"): control}) == expected


def test_an_error_beside_a_usual_line_is_not_taken_for_its_longer_form():
    usual, error = (Kind.OUTPUT, "sending mail"), (Kind.OUTPUT, "sending mail failed")
    assert result({usual: faulted(STEADY), error: faulted(0, STEADY)}, {usual: STEADY}) == "different"


def test_half_of_a_random_load_is_seldom_missed():
    rng = np.random.default_rng(1)
    runs = [(faulted(rng.poisson(5, 200), rng.poisson(2.5, 200)), rng.poisson(5, 200)) for _ in range(20)]
    assert [result({WRITES: own}, {WRITES: control}) for own, control in runs].count("different") >= 18


@pytest.mark.parametrize(
    ("after", "waits", "control_waits", "expected"),
    [
        pytest.param(6, 0.4, 0.05, "starved", id="as much slower as it waited"),
        pytest.param(3, 0.4, 0.05, "different", id="far slower than it waited"),
        pytest.param(7.5, 0.3, 0.3, "different", id="the control waited as much"),
        pytest.param(5, 0.9, 0.9, "starved", id="both mostly waited"),
        pytest.param(0, 1, 0, "different", id="stopped"),
        pytest.param(20, 0.05, 0.5, "starved", id="the control was starved"),
        pytest.param(20, 0.8, 0.05, "different", id="started twice"),
        pytest.param(np.where(AGE < 70, 4, 10), 0.6 * (AGE < 70), 0, "same", id="recovers with the machine"),
        pytest.param(4, 0.6 * (AGE < 70), 0, "different", id="stays slow after the machine recovers"),
    ],
)
def test_waits_for_a_cpu_excuse_only_as_much_of_a_rate_as_they_took(after, waits, control_waits, expected):
    assert result({WRITES: faulted(STEADY, after)}, {WRITES: STEADY}, waits, control_waits) == expected


@pytest.mark.parametrize(
    ("kind", "name", "expected"),
    [
        (Kind.ROWS, "jobs", "starved"),
        (Kind.SESSIONS, "", "starved"),
        (Kind.OUTPUT, "connection timeout expired", "starved"),
        (Kind.OUTPUT, "connection is closed", "different"),
        (Kind.ERRORS, "deadlock detected", "starved"),
        (Kind.ERRORS, "prepared statement does not exist", "different"),
        (Kind.BAD_RESPONSES, "GET / without timeout", "different"),
        (Kind.OLDEST_TRANSACTION, "", "different"),
    ],
)
def test_waits_for_a_cpu_excuse_backlogs_and_timeouts_but_nothing_wrong(kind, name, expected):
    assert result({(kind, name): np.maximum(0, AGE - RESUMED)}, {}, waits=0.9) == expected


@pytest.mark.parametrize(("reads", "expected"), [(10, "starved"), (2, "different")])
def test_a_starved_pool_may_move_its_queries_to_short_connections(reads, expected):
    after = {(Kind.QUERIES, "a"): 2, (Kind.BUSY_SESSIONS, "a"): 2, (Kind.READS, "feeds"): reads}
    own = {measure: faulted(STEADY, rate) for measure, rate in after.items()}
    assert result(own, dict.fromkeys(own, STEADY), waits=0.4) == expected
