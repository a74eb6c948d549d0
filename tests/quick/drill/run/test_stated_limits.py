"""Every limit that a drill states is judged by exactly one check, or refused, for every workload."""

import json
from dataclasses import replace
from random import Random

import numpy as np
import pytest

from outlast._internal.base.config import DrillSpec, drill_names, load_cluster, load_drill
from outlast._internal.base.config.limits import LIMITS, LimitKind
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.drill.run.checks import Terms, make_checkers, measured_availability, validate_checks
from outlast._internal.drill.run.conclude import RunStart, judge_and_store
from outlast._internal.drill.run.stated_limits import check_limits_on, unjudged_limits
from outlast._internal.drill.workloads import WORKLOADS, Options, traits
from outlast._internal.results.checkers.base import Verdict, run_checker
from outlast._internal.results.history.access import reads, writes
from outlast._internal.results.history.history import FaultRecord, FinalRead, History, NodeObservation
from outlast._internal.results.history.op import NEVER, NO_ROW, NONE, Ops, Outcome, event_positions
from outlast._internal.results.history.store import RunDocument, load_run, save_run

SECOND = 10**9
START, RATE, LENGTH_S = SECOND, 20, 20

EVERY = set(WORKLOADS)
ONLY_READ = {"read-load", "patients-read"}
UNIQUE_SQL = {"append", "cdc", "healthcare", "patients", "soak-writer", "transactions", "vectors"}
TRANSACTIONS = {"bank", "counter", "list-append", "long-fork", "register", "rw-register", "set"}
READING = ONLY_READ | TRANSACTIONS | {"healthcare", "vectors", "kv", "log-group"}
PROGRAMS = {"command", "pgbench"}
ACCEPTED = {
    "acked_lost": UNIQUE_SQL | PROGRAMS | {"log", "log-group", "log-transactions", "set", "drivers"},
    "two_writers_s": UNIQUE_SQL | PROGRAMS | TRANSACTIONS,
    "read_errors": READING,
    "write_errors": EVERY - ONLY_READ,
    "accepted_without_majority": EVERY - ONLY_READ,
    "writable_again_s": EVERY - ONLY_READ,
    "stale_read_s": {"set"},
    "altered_rows": {"soak-writer"},
    "reconnect_s": {"drivers"},
    "restorable": UNIQUE_SQL,
}
"""Any other limit is accepted with every workload."""


def op(f, at_s, value=NONE, outcome=Outcome.OK, **more):
    row = {"process": 0, "node": "n1", "timeline": 1, "lsn": 1, "error": None, "payload": None, "key": NONE}
    return row | {"f": f, "at_ns": START + int(at_s * SECOND), "value": value, "outcome": outcome} | more


def history_of(rows, values=None, **more):
    rows = sorted(rows, key=lambda row: row["at_ns"])

    def column(key, kind=np.int64):
        return np.array([row[key] for row in rows], dtype=kind)

    def coded(key, kind):
        names = tuple(dict.fromkeys(row[key] for row in rows if row[key]))
        return np.array([names.index(row[key]) if row[key] else -1 for row in rows], dtype=kind), names

    invoked, completed = column("at_ns"), column("at_ns") + SECOND // 1000
    ops = Ops(
        *(
            column("process", np.int32),
            *coded("f", np.int16),
            column("key"),
            column("value"),
            invoked,
            completed,
        ),
        *(*event_positions(invoked, completed), column("outcome", np.uint8), *coded("node", np.int16)),
        *(column("timeline", np.int32), column("lsn"), *coded("error", np.int32)),
        [row["payload"] for row in rows],
        probes=more.pop("probes", ()),
    )
    kept = {name: np.sort(np.array(found, dtype=np.int64)) for name, found in (values or {}).items()}
    final = FinalRead("n1", 1, 0, 0, kept, (), timeline_starts=more.pop("starts", ()))
    return History(ops, final=final, start_ns=START, end_ns=START + LENGTH_S * SECOND, **more)


def load(name, down=(0, 0)):
    """Return a history of a workload's own operations, of which those in the period ``down`` time out."""
    workload = WORKLOADS[name]
    calls = workload.generator(0, Random(1), Options(params=workload.params, epoch_ns=NEVER))
    rows = []
    for number in range(LENGTH_S * RATE):
        call = next(calls, None)  # a program has no generator
        f = call.txn.f if call and call.txn else "driver-pgx-hardened" if name == "drivers" else name
        payload = call.txn.payload if call and call.txn else None
        if name == "long-fork" and number % 2:  # it writes by the clock
            payload = json.dumps([["w", number, number]])
        rows.append(op(f, number / RATE, call.value if call else number, payload=payload))
        if down[0] <= number / RATE < down[1]:
            rows[-1] |= {"outcome": Outcome.INFO, "error": "no answer"}
    acked = [row for row in rows if row["outcome"] is Outcome.OK]
    if name == "drivers":
        return history_of(rows, {name: [row["value"] * 2 + item for row in acked for item in (0, 1)]})
    written = traits.write_function(workload)
    is_read_back = name in ACCEPTED["acked_lost"] - PROGRAMS
    return history_of(
        rows, {written: [row["value"] for row in acked if row["f"] == written]} if is_read_back else {}
    )


def drill_of(workload, **checks):
    return DrillSpec(workload={workload: {}} if isinstance(workload, str) else workload, checks=checks)


def findings(history, workload, **checks):
    """Return the findings that the stated limits are judged by."""
    drill = drill_of(workload, **checks)
    validate_checks(drill)
    made = make_checkers(Terms(drill, 30.0, 0, {}))
    assert unjudged_limits(drill.checks, [checker.name for checker in made]) == []
    return {checker.name: run_checker(checker, history, 60) for checker in made}


@pytest.mark.parametrize("workload", WORKLOADS)
def test_each_limit_gets_one_check_with_its_value_or_is_refused(workload):
    history = load(workload)
    for name, limit in LIMITS.items():
        value = {LimitKind.FACT: True, LimitKind.SHARE: 0.77}.get(limit.kind, 77)
        drill = drill_of(workload, **{name: value})
        if workload not in ACCEPTED.get(name, EVERY):
            with pytest.raises(ConfigError, match=f"checks.{name}: cannot be checked with {workload}"):
                validate_checks(drill)
            continue
        validate_checks(drill)
        made = make_checkers(Terms(drill, 30.0, 0, {}))
        (judge,) = (checker for checker in made if not unjudged_limits(drill.checks, [checker.name]))
        if name == "after_healing_s":
            healed = FaultRecord("net_partition", ("n1",), START, START, START, START + 5 * SECOND, True, "")
            late = replace(load(workload, (4, 12)), faults=(healed,))
            assert findings(late, workload, after_healing_s=5)["outage"].verdict is Verdict.FAIL
            assert findings(late, workload, after_healing_s=9)["outage"].verdict is Verdict.PASS
        elif value is not True and (name, workload) != ("altered_rows", "soak-writer"):
            assert judge.check(history, NEVER).limit == value, name


@pytest.mark.parametrize("workload", WORKLOADS)
def test_eight_seconds_without_an_answer_fail_the_limits_that_a_healthy_run_keeps(workload):
    errors = "read_errors" if workload in ONLY_READ else "write_errors"
    limits = {"outage_s": 2, "availability": 0.99, "success": 0.99, "throughput": 15, errors: 0}
    names = ["outage", "availability", "success", "throughput", errors]
    healthy, hung = (findings(load(workload, down), workload, **limits) for down in ((0, 0), (4, 12)))
    assert [healthy[name].verdict for name in names] == [Verdict.PASS] * 5
    assert [hung[name].verdict for name in names] == [Verdict.FAIL] * 5
    assert 7.9 < hung["outage"].value < 9
    assert hung["availability"].value == pytest.approx(0.6)


@pytest.mark.parametrize("workload", WORKLOADS)
def test_reads_and_writes_are_told_apart_as_the_workload_declares(workload):
    ops = load(workload).ops
    assert reads(ops).any() == (workload in READING - {"log-group"})  # its one client here appends
    assert writes(ops).any() == (workload not in ONLY_READ)


@pytest.mark.parametrize("name", drill_names())
def test_the_limits_of_a_shipped_drill_can_be_judged(name):
    drill = load_drill(name)
    validate_checks(drill)
    made = make_checkers(Terms(drill, 30.0, 0, {}))
    assert unjudged_limits(drill.checks, [checker.name for checker in made]) == []


async def test_a_run_cannot_pass_when_a_stated_limit_has_no_check(tmp_path):
    document = RunDocument(
        "d", "patroni", "fast", 1, "", "", drill={"checks": {"outage_s": 1, "replicas_equal": False}}
    )
    checkers = make_checkers(Terms(drill_of("append", replicas_equal=False), 30.0, 0, {}))
    result = await judge_and_store(
        load("append"), document, [each for each in checkers if each.name != "outage"], RunStart.now(tmp_path)
    )
    assert result.verdict is Verdict.UNKNOWN
    assert result.report().check("limits").summary == "these limits were set but not checked: outage_s: 1"


@pytest.mark.parametrize(
    ("system", "workload", "limit"),
    [("patroni", "append", "disk_mib_per_day"), ("etcd", "log", "replay_lag_s")],
)
def test_a_limit_that_a_system_cannot_measure_is_refused(system, workload, limit):
    with pytest.raises(UnavailableError, match=f"checks.{limit}: .* not to {system}"):
        check_limits_on(drill_of(workload, **{limit: 1}), load_cluster(system))


def test_losses_of_several_workloads_add_up_in_one_check():
    rows = [op(name, number, number) for name in ("append", "patients") for number in range(10)]
    history = history_of(rows, {"append": range(8), "patients": range(8)})
    found = findings(history, {"append": {}, "patients": {}}, acked_lost=3)["lost_writes"]
    assert (found.verdict, found.value) == (Verdict.FAIL, 4)


def test_a_program_that_reports_nothing_cannot_keep_a_stated_outage():
    history = history_of([op("command-started", 0), op("command-ended", 19)])
    assert findings(history, "command")["outage"].verdict is Verdict.PASS
    assert findings(history, "command", outage_s=5)["outage"].verdict is Verdict.UNKNOWN


def test_a_driver_that_was_asked_for_by_name_and_hangs_fails_while_another_writes():
    rows = [op("driver-pgx-hardened", n / 10, n) for n in range(200)]
    rows += [op("driver-libpq-documented", n / 10, 1000 + n) for n in range(30)]
    history = history_of(rows, {"drivers": [row["value"] * 2 + item for row in rows for item in (0, 1)]})
    named = findings(
        history, {"drivers": {"only": ["pgx-hardened", "libpq-documented"]}}, outage_s=10, acked_lost=0
    )
    assert (named["outage"].verdict, round(named["outage"].value)) == (Verdict.FAIL, 17)
    assert (named["reconnect"].verdict, named["lost_writes"].verdict) == (Verdict.FAIL, Verdict.PASS)
    assert findings(history, "drivers", outage_s=10)["outage"].verdict is Verdict.PASS


def test_the_pause_of_clients_that_write_in_lockstep_is_not_an_open_outage():
    rows = [op("command", n // 3 / 2 + n % 3 / 1000, n) for n in range(120)]
    found = findings(history_of(rows), "command", outage_s=1)["outage"]
    assert (found.verdict, round(found.value, 1)) == (Verdict.PASS, 0.5)


def test_lost_writes_count_against_availability_and_probes_do_not(tmp_path):
    rows = [op("append", n / 10, n) for n in range(100)]
    rows += [
        op("append", n / 10, 1000 + n, Outcome.FAIL, process=9, error="25006: read-only") for n in range(100)
    ]
    save_run(
        tmp_path, history_of(rows, {"append": range(75)}, probes=(9,)), RunDocument("d", "", "", 1, "", "")
    )
    history, _ = load_run(tmp_path)
    assert measured_availability(drill_of("append"), history) == 0.75
    assert findings(history, "append", write_errors=0)["write_errors"].value == 0


def test_a_probe_that_gets_answers_does_not_hide_the_applications_outage():
    rows = [op("append", n / 10, n, Outcome.INFO if 50 <= n < 150 else Outcome.OK) for n in range(200)]
    rows += [op("append", n / 10, 1000 + n, process=9) for n in range(200)]
    history = history_of(rows, {"append": [row["value"] for row in rows]}, probes=(9,))
    assert findings(history, "append")["outage"].value == pytest.approx(10, abs=0.1)


def test_transfers_on_an_abandoned_timeline_end_no_outage_and_show_two_writers():
    old = [op("transfer", n / 10, lsn=n) for n in range(120)]
    new = [op("transfer", n / 10, lsn=n, node="n2", timeline=2) for n in range(100, 200)]
    found = findings(history_of(old + new, starts=((2, 50),)), "bank", outage_s=3, two_writers_s=0)
    assert (found["outage"].verdict, round(found["outage"].value)) == (Verdict.FAIL, 5)
    assert (found["split_brain"].verdict, round(found["split_brain"].value)) == (Verdict.FAIL, 2)


def test_a_transfer_from_an_empty_account_is_not_an_error():
    rows = [op("transfer", n / 10) for n in range(200)] + [
        op("transfer", 5.05, NONE, Outcome.FAIL, error=NO_ROW)
    ]
    found = findings(history_of(rows), "bank", write_errors=0, availability=1)
    assert (found["write_errors"].value, found["availability"].value) == (0, 1)


def lagging_set(lag_s):
    """Return adds each second, which n1 shows at once and n2 after lag_s."""
    rows = [op("add", n, n) for n in range(10)]
    for node, lag in (("n1", 0), ("n2", lag_s)):
        seen = (json.dumps(list(range(n + 1 - lag))) for n in range(10))
        rows += [op("read", n + 0.5 + lag / 100, node=node, payload=text) for n, text in enumerate(seen)]
    return history_of(rows, {"add": range(10)})


def test_stale_reads_are_reported_by_node_and_age():
    found = findings(lagging_set(3), "set")["set_full"]
    assert (found.verdict, set(found.anomalies)) == (Verdict.FAIL, {"stale"})
    assert "n2 served 10 stale reads, up to 2.5 s old" in found.summary
    assert "n1" not in found.summary


@pytest.mark.parametrize(("limit", "verdict"), [(3, Verdict.PASS), (2, Verdict.FAIL)])
def test_a_limit_on_the_age_of_reads_decides_instead(limit, verdict):
    found = findings(lagging_set(3), "set", stale_read_s=limit)
    assert (found["set_full"].verdict, found["stale_reads"].verdict) == (Verdict.PASS, verdict)


@pytest.mark.parametrize(
    ("roles", "verdict"),
    [
        ({"n1": "primary", "n2": "standby"}, Verdict.INVALID),
        ({"n1": "standby", "n2": "primary"}, Verdict.PASS),
        ({"n1": "primary"}, Verdict.PASS),
    ],
)
def test_reads_that_never_reached_a_standby_prove_nothing(roles, verdict):
    rows = [op("add", 1, 7), op("read", 2, payload="[7]")]
    samples = tuple(NodeObservation(START, node, "node", role, 1, 1) for node, role in roles.items())
    history = replace(history_of(rows, {"add": [7]}), observations=samples)
    assert findings(history, "set", stale_read_s=5)["stale_reads"].verdict is verdict


def test_a_lost_element_is_lost_and_not_stale():
    history = lagging_set(1)
    history = replace(history, final=replace(history.final, values={"add": np.arange(9)}))
    found = findings(history, "set", stale_read_s=5, acked_lost=0)
    assert (found["lost_writes"].value, found["set_full"].anomalies["lost"]) == (1, 1)


def test_nothing_is_promoted_when_the_same_node_comes_back_on_a_new_timeline():
    rows = [op("append", n / 10, n, Outcome.FAIL if 50 <= n < 150 else Outcome.OK) for n in range(200)]
    seen = [
        NodeObservation(START + at * SECOND, "n1", "node", "primary", line, 0)
        for at, line in ((1, 1), (14, 2))
    ]
    fault = FaultRecord("wal_full", ("n1",), *[START + 4 * SECOND] * 3, START + 13 * SECOND, True, "")
    history = history_of(rows, {"append": range(200)}, observations=tuple(seen), faults=(fault,))
    assert findings(history, "append")["outage"].evidence[0].details["promote_s"] is None


def test_a_workload_may_call_its_reads_what_it_likes(monkeypatch):
    monkeypatch.setattr(type(WORKLOADS["register"]), "read_function", "lookup")
    rows = [op("write", n / 10, n) for n in range(100)] + [op("lookup", 11, 1, Outcome.FAIL, error="refused")]
    found = findings(history_of([*rows, op("lookup", 12, 1)]), "register", read_errors=0, write_errors=0)
    assert (found["read_errors"].value, found["write_errors"].value) == (1, 0)


@pytest.mark.parametrize(("outcome", "anomalies"), [(Outcome.OK, {"lost": 1}), (Outcome.INFO, {})])
def test_an_acknowledged_element_that_only_the_final_read_misses_is_lost(outcome, anomalies):
    rows = [op("add", 1, 7), op("read", 2, payload="[7]"), op("add", 3, 8, outcome)]
    assert findings(history_of(rows, {"add": [7]}), "set")["set_full"].anomalies == anomalies


def test_a_set_that_could_not_be_read_back_does_not_pass():
    assert findings(replace(lagging_set(0), final=None), "set")["set_full"].verdict is Verdict.UNKNOWN


@pytest.mark.parametrize(("limit", "verdict"), [(1, Verdict.FAIL), (2, Verdict.PASS)])
def test_a_set_may_lose_as_many_elements_as_the_drill_allows(limit, verdict):
    rows = [op("add", 1, 7), op("add", 2, 8), op("add", 3, 9), op("read", 4, payload="[7]")]
    found = findings(history_of(rows, {"add": [7]}), "set", acked_lost=limit)
    assert (found["set_full"].verdict, found["lost_writes"].verdict) == (verdict, verdict)
