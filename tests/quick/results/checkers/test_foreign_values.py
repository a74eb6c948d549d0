"""``outlast check`` on histories that it reads only in part, or whose values are nested or look alike."""

from __future__ import annotations

import io

import pytest

import outlast
from outlast._internal.base.errors import HistoryError
from outlast._internal.results.checkers.judge import MODELS
from outlast._internal.results.history.exports.events import write_jepsen_edn
from outlast._internal.results.history.values import freeze, written


def history(*ops: str, process: str = "0") -> str:
    """Return EDN in which one process runs ops, each ``FUNCTION VALUE``, one after another."""
    lines = []
    for op in ops:
        f, value = op.split(" ", 1)
        asked = "nil" if f in ("read", "get", "dequeue", "pop", "drain") else value
        lines.append(f"{{:process {process} :type :invoke :f :{f} :value {asked}}}\n")
        lines.append(f"{{:process {process} :type :ok :f :{f} :value {value}}}\n")
    return "".join(lines)


NEMESIS = "{:process :nemesis :type :info :f :start}\n"


@pytest.mark.parametrize("model", MODELS)
def test_a_history_whose_events_were_all_dropped_is_invalid(model: str) -> None:
    checked = outlast.check(history("write 1", "read 2", process=":c0"), model=model)
    assert checked.verdict == "invalid"
    assert "4 events were dropped (4 from process :c0, which is not a client)" in checked.checks[0].summary


def test_a_console_log_without_a_client_is_invalid() -> None:
    log = "INFO  jepsen.util - :nemesis\t:info\t:start\tnil\n"
    assert outlast.check(log, format="porcupine-etcd").verdict == "invalid"


def test_dropped_events_of_a_nemesis_are_counted_and_the_rest_is_judged() -> None:
    checked = outlast.check(NEMESIS + history("write 1", "read 1"), model="register")
    assert checked.verdict == "pass"
    assert "1 event was dropped (1 from process :nemesis" in checked.checks[0].summary


@pytest.mark.parametrize("read", ["read 1", "read 2"])
def test_a_dropped_write_leaves_the_verdict_unknown(read: str) -> None:
    text = history("write 1") + history("write 2", process=":c1") + history(read)
    checked = outlast.check(text, model="register")
    assert checked.verdict == "unknown"
    assert "a successful :write" in checked.checks[0].summary


@pytest.mark.parametrize("consistency", ["strict-serializable", "serializable"])
@pytest.mark.parametrize("value", ["1", "nil"])
@pytest.mark.parametrize("model", MODELS)
def test_an_op_that_the_model_does_not_know_is_unknown(model: str, value: str, consistency: str) -> None:
    checked = outlast.check(history(f"broadcast {value}", "read [1]"), model=model, consistency=consistency)
    assert {one.verdict for one in checked.checks} == {"unknown"}
    assert "op 0 calls :broadcast" in checked.checks[0].summary


def test_an_unknown_op_that_failed_did_not_happen() -> None:
    failed = history("broadcast 1").replace(":ok", ":fail")
    assert outlast.check(failed + history("add 2", "read [2]"), model="set").verdict == "pass"


def test_an_unknown_micro_operation_is_not_taken_for_a_read() -> None:
    with pytest.raises(HistoryError, match="neither a read nor a write"):
        outlast.check(history("txn [[:inc :x 1]]"), model="multi-register")


SAME = [
    ("{:a 1}", "{:a 1}"),
    ("{:a 1 :b {:c [1 2] :d nil}}", "{:b {:d nil :c [1 2]} :a 1}"),
    ('{1 :a "1" :b}', '{"1" :b 1 :a}'),
    ("#{8 0 16}", "#{16 0 8}"),
    ("#{1 true}", "#{true 1}"),
    ("#{{:a 1 :b 2} {:a 2 :b 0}}", "#{{:b 0 :a 2} {:b 2 :a 1}}"),
    ("{{:x 1 :y 2} #{[1] [2]}}", "{{:y 2 :x 1} #{[2] [1]}}"),
    ("[{:a #{8 0}} 2 3]", "[{:a #{0 8}} 2 3]"),
]
DIFFERENT = [
    ("4", '"4"'),
    ("nil", '"nil"'),
    ("[4]", '["4"]'),
    ("{:a 1}", "{:a true}"),
    ("{:a 1}", "[[:a 1]]"),
    ("{4 :a}", '{"4" :a}'),
    ("#{1 2 3}", "[1 2 3]"),
    ("{}", "#{}"),
    ('["a b"]', '["a" "b"]'),
    (":a", '":a"'),
]
ROUND_TRIPS = {
    "set": ("add {}", "read #{{{}}}"),
    "register": ("write {}", "read {}"),
    "kv": ("put {}", "get {}"),
    "queue": ("enqueue {}", "dequeue {}"),
    "stack": ("push {}", "pop {}"),
    "log": ("append {}", "read [{}]"),
    "list-append": ("txn [[:append :x {}]]", "txn [[:r :x [{}]]]"),
    "rw-register": ("txn [[:w :x {}]]", "txn [[:r :x {}]]"),
    "multi-register": ("txn [[:w :x {}]]", "txn [[:r :x {}]]"),
    "kafka": ("send [[:send :x [0 {}]]]", "poll [[:poll {{:x [[0 {}]]}}]]"),
}


def stored_and_read(model: str, stored: str, read: str) -> outlast.Checked:
    store, ask = ROUND_TRIPS[model]
    return outlast.check(history(store.format(stored), ask.format(read)), model=model)


@pytest.mark.parametrize("model", ROUND_TRIPS)
def test_a_nested_value_equals_itself_in_whatever_order_it_is_written(model: str) -> None:
    for stored, read in SAME:
        assert stored_and_read(model, stored, read).verdict == "pass", stored


@pytest.mark.parametrize("model", ROUND_TRIPS)
def test_values_that_look_alike_differ(model: str) -> None:
    for stored, read in DIFFERENT:
        assert stored_and_read(model, stored, read).verdict == "fail", stored


@pytest.mark.parametrize("model", [*ROUND_TRIPS])
def test_messages_tell_a_number_from_a_string(model: str) -> None:
    for finding in stored_and_read(model, "4", '"4"').checks:
        assert '"4"' in " ".join([finding.summary, *(one.message for one in finding.evidence)]), finding


def test_a_counter_that_reads_a_string_shows_its_quotes() -> None:
    bounds = outlast.check(history("add 4", 'read "4"'), model="counter").checks[0]
    assert 'read "4", expected a value between 4 and 4' in bounds.summary


def test_keys_and_processes_that_look_alike_have_different_names() -> None:
    text = history("write 1", process="4") + history("write 1", process='"4"')
    text = text.replace(":process 4", ":key 4 :process 4").replace(':process "4"', ':key "4" :process "4"')
    ops = outlast.check(text, model="register").history.ops
    assert [ops.process_name(op) for op in (0, 1)] == ["4", '"4"']
    assert [ops.key_name(key) for key in ops.key.tolist()] == ["4", '"4"']


def test_a_map_is_printed_as_edn_whether_frozen_or_not() -> None:
    value = {":b": [1, "1", None], "2": True, '"2"': 0.5}
    assert written(value) == written(freeze(value)) == '{"2" 0.5, 2 true, :b [1 "1" nil]}'


def test_a_set_of_sets_survives_an_export() -> None:
    checked = outlast.check(history("add #{1 2 3}", "add [1 2 3]", "read #{[1 2 3] #{3 2 1}}"), model="set")
    stream = io.StringIO()
    write_jepsen_edn(checked.history, stream)
    assert (checked.verdict, outlast.check(stream.getvalue(), model="set").verdict) == ("pass", "pass")


@pytest.mark.parametrize("time", ["9" * 30, "-" + "9" * 30, str(2**63 - 1), "1e300", "##NaN", "9" * 5000])
def test_an_absurd_time_is_an_error_that_names_the_line(time: str) -> None:
    text = history("write 1") + f"{{:process 0 :type :invoke :f :read :time {time}}}\n"
    with pytest.raises(HistoryError, match="is out of range") as raised:
        outlast.check(text, model="register")
    assert raised.value.line == 3
