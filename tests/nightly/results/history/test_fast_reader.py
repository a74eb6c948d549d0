"""The fast path reads what the general reader reads, and raises the same errors on the same lines."""

from __future__ import annotations

import io
import json
import random
from collections.abc import Callable
from dataclasses import fields
from typing import Any
from unittest import mock

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.formats import fast_events
from outlast._internal.results.history.formats.event_columns import EventColumns
from outlast._internal.results.history.formats.fast_events import Syntax, read_events, read_fast
from outlast._internal.results.history.formats.jepsen_edn import EDN
from outlast._internal.results.history.formats.json_history import JSON_EVENTS
from outlast._internal.results.history.op import Ops

NUMBERS = (0, 0, 1, 1, 2, 3, 10, -1, -42, 99_999_999, 100_000_000, 10**16, 2**31)
NUMBERS += (4 * 10**18 - 1, 2**63, -(2**63))
# Values with | between them; ? is any integer.
EDN_VALUES = (
    '?|nil|[? ?]|[? [? ?]]|[? nil]|[? ? ?]|[? [?, ?,? ?]]|(? ? ?)|[:k ?]|["a ? b" ?]|'
    "[[:append ? ?] [:r ? [? ? ?]] [:r ? nil]]|#{? ?}|[? #{1 2}]|#{:a}|{? ?, ? ?}|"
    '{:a ?, :b [? ? ?]}|1.5|?.0|007|-0|+5|?N|1/2|true|:n1|:?|a?|"?"|"% ? %s"|"[1 2 3] ]"|"} {"|'
    '"}\n{"|"é\\" ? "|\\}|[\\[? ? ?]|[\\ ? ?]|[#_? ? ?]|[? ; ? }\n ?]|[{:a ?} {:a ?}]|#inst "2020"|'
    '#t[? ? ?]|[^? ? ?]|[? ? ? nil]|[?  ? ?]|[[? ?] ?]|[:timeout "after ? ms"]|?.125|0.000|'
    '[? ?.125 ?]|[? ? ?.125]|00.125|1.125.125|"in ?.125 s"'
)
JSON_VALUES = (
    '?|null|[?, ?]|[?,[?,?]]|[?, null]|[?, ?, ?]|[?,[?,?, ?,?]]|["k", ?]|["a ? b", ?]|'
    '[["append",?,?],["r",?,[?,?,?]],["r",?,null]]|{"?": ?, "?": ?}|{"a":?, "a ? ": ?, "a ? ": 1}|'
    '1.5|?.0|?e2|-0|true|NaN|"n1"|"?"|"% ? %s"|"[1, 2, 3]"|"} {"|"é\\" ? "|":? "|'
    '[{"a": ?}, {"a": ?}]|[?,\n?,\n?]|[?, ?, ?, null]|["timeout", "after ? ms"]|?.125|0.000|'
    '[?, ?.125, ?]|[?.125,?,?]|?.125e2|"in ?.125 s"'
)
DAMAGE = ("", "", "}", "{", "]", "[", ")", '"', "\\", ";", "#_", "#", "0", " 1", "\n", ",", "-", "{}", "x")


def random_events(rng: random.Random, is_json: bool) -> list[dict[str, str]]:
    """Return events that mostly make sense, with the text of each field."""
    values = (JSON_VALUES if is_json else EDN_VALUES).split("|")
    word = json.dumps if is_json else ":{}".format
    usual = rng.choice([rng.sample(values, 3), values[2:5], values[:2], values])
    processes = rng.choice(
        [("0", "1", "2")] * 4 + [("0", '"0"', '"c 1 "', "-3", "", str(2**40)), ("1", "1.0")]
    )
    functions = rng.sample(["read", "write", "cas", "txn", "add"], 2)
    extras = rng.sample(["key", "error", "error", "index", "rebalance-log", "node"], 2)
    wrong, now = rng.choice([0, 0, 0.03]), rng.choice([0, -20, 17 * 10**17, 2**62 - 40])
    events, running = [], dict[str, str]()
    for _ in range(rng.randrange(30)):
        process, f, kind = rng.choice(processes), rng.choice(functions), "invoke"
        if rng.random() < 0.1:
            process, kind = word("nemesis"), rng.choice(["info", "ok", "invoke"])
        elif process in running:
            f, kind = running.pop(process), rng.choice(["ok", "ok", "ok", "fail", "info"])
        elif rng.random() < 0.1:
            kind = "info"
        else:
            running[process] = f
        now += rng.randrange(3)
        event = {"process": process, "type": word(kind), "f": word(f), "value": rng.choice(usual)}
        event |= {name: rng.choice(["?", rng.choice(values)]) for name in extras if rng.random() < 0.15}
        event["time"] = rng.choice([str(now)] * 5 + ["", "0.5", "?.0625"])
        if rng.random() < wrong:
            event[rng.choice(list(event))] = rng.choice(
                ["", "0", word("ok"), word("invoke"), rng.choice(values)]
            )
        events.append({name: text for name, text in event.items() if text})
    return events


def random_text(rng: random.Random, is_json: bool) -> str:
    """Return a history in one of many layouts, perhaps damaged."""
    comma, colon = rng.choice([(", ", ": "), (",", ":"), (",\n  ", ": ")])
    comma = comma if is_json else rng.choice([comma, " "])
    between = ["\n", "\n", ",\n ", ", ", "", "\n\n"]
    between += [] if is_json else [" ; 1 {:a 2}\n", "\n#_{:type :ok}\n", "\n#jepsen.history.Op", "\n^{:a 1} "]
    between = rng.sample(between, 2)
    text = ""
    for event in random_events(rng, is_json):
        entries = [f'"{name}"{colon}{item}' if is_json else f":{name} {item}" for name, item in event.items()]
        if rng.random() < 0.2:
            rng.shuffle(entries)
        text += "{" + comma.join(entries) + "}" + rng.choice(between)
    text = (
        rng.choice(["%s", "%s", "[%s]", "\n [\n%s\n]\n", *(() if is_json else ("; a [\n(%s)", "[%s] #_[1]"))])
        % text
    )
    text = "".join(str(rng.choice(NUMBERS)) if character == "?" else character for character in text)
    if rng.random() < 0.3:
        at = rng.choice([rng.randint(0, len(text)), len(text)])
        text = text[:at] + rng.choice(DAMAGE) + text[at + rng.choice([0, 1, len(text)]) :]
    return text


def result(read: Callable[..., Ops], text: str, *more: Syntax) -> Any:
    """Return everything that a reader makes of a text, in a form that == compares."""
    try:
        ops = read(io.StringIO(text), "history", *more)
    except HistoryError as error:
        return error.message, error.line, error.hint
    columns = {each.name: getattr(ops, each.name) for each in fields(ops)}
    return {
        name: (column.dtype, column.tolist()) if isinstance(column, np.ndarray) else column
        for name, column in columns.items()
    } | {"dropped as shown": str(columns["dropped"])}


@pytest.mark.parametrize("syntax", [EDN, JSON_EVENTS], ids=["edn", "json"])
@settings(max_examples=400, deadline=None)
@given(seed=st.integers(0, 2**64), chunk=st.sampled_from([16, 200, 1 << 18]))
def test_the_fast_path_agrees_with_the_general_reader(syntax: Syntax, seed: int, chunk: int) -> None:
    text = random_text(random.Random(seed), syntax.is_json)
    with mock.patch.multiple(fast_events, CHUNK_CHARACTERS=chunk, _SKELETONS_MAX=chunk // 16):
        assert result(read_events, text, syntax) == result(syntax.general, text), text


JEPSEN = """\
#jepsen.history.Op{:index ?, :time ?, :type :invoke, :process 3, :f :cas, :value [? [1 ?]]}
{:process 3, :type :info, :f :cas, :value [? [1 ?]], :error [:timeout "no reply in ? ms"], :time ?, :index ?}
{:index ?, :time ?, :type :info, :process :nemesis, :f :start, :value [:isolated {"n1" #{"n2" "n3"}}]}
{:type :invoke, :f :read, :value [? nil], :process ?, :time ?, :node "n1"}
{:type :ok, :f :read, :value [? [? 2 3 4]], :process ?, :time ?, :via [{:node "n1"} {:node "n2"}]}
"""
ODD = '{:type :info, :process 0, :f :log, :value #{1 2}, :exception {:via [{:a 1}\n {:a "} {"}]}}\n'
ELLE_CLI = (
    '{"type":"invoke","f":"txn","value":[["append",?,?],["r",1,null]],"process":?,"time":?},'
    '{"type":"ok","f":"txn","value":[["append",?,?],["r",1,[1,2,?]]],"process":?,"time":?.125},'
)


def repeated(block: str) -> str:
    return "".join(block.replace("?", str(number)) for number in range(100, 1100))


@pytest.mark.parametrize(
    ("syntax", "text", "slow"),
    [
        (EDN, repeated(JEPSEN), 1),
        (EDN, f"; a comment\n[{repeated(JEPSEN)}]", 1),
        (EDN, ODD + repeated(JEPSEN), 2),
        (JSON_EVENTS, f"[{repeated(ELLE_CLI)[:-1]}]", 1),
        (JSON_EVENTS, json.dumps(json.loads(f"[{repeated(ELLE_CLI)[:-1]}]"), indent=2), 1),
    ],
    ids=["jepsen", "vector", "odd-event", "one-line", "indented"],
)
def test_only_odd_events_and_the_last_are_read_one_by_one(syntax: Syntax, text: str, slow: int) -> None:
    with mock.patch.object(EventColumns, "add_form", autospec=True, side_effect=EventColumns.add_form) as add:
        read = result(read_fast, text, syntax)
    assert read == result(syntax.general, text)
    assert len(read["process"][1]) >= 1000
    assert add.call_count == slow


@pytest.mark.parametrize(
    ("end", "message"),
    [
        ("{:type :invoke, :f", "history:5001: unexpected end of file: the { is never closed"),
        ("{:type :ok, :process 7}", "history:5001: process 7 completes an operation that it never invoked"),
    ],
)
def test_an_error_at_the_end_does_not_need_a_second_reading(end: str, message: str) -> None:
    assert result(read_fast, repeated(JEPSEN) + end, EDN)[0] == message
