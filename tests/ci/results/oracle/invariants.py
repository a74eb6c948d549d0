"""For each invariant model and for etcd, a faulty store and a definition over all pairs of ops.

A store answers one call at a time. It takes the random generator, the process and its state, and returns (f,
request, response). A definition takes the calls on one key. No code is shared with the checkers.
"""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from itertools import combinations, pairwise, permutations, product
from typing import Any

from definitions import ILLEGAL, Op, has_legal_order, same
from random_histories import VALUES

from outlast._internal.results.history.formats.events import EventPairer
from outlast._internal.results.history.op import Ops, Outcome

State = defaultdict[Any, list[Any]]
Answer = tuple[str, Any, Any]


@dataclass
class Call:
    """One operation. ``value`` is the response if it was acknowledged, or else the request."""

    process: int
    key: int
    f: str
    value: Any
    outcome: Outcome
    begin: int
    end: int = 1_000

    @property
    def ok(self) -> bool:
        """Whether it was acknowledged."""
        return self.outcome is Outcome.OK

    def precedes(self, other: Call) -> bool:
        """Whether it was acknowledged before the other began."""
        return self.ok and self.end < other.begin


def acked(calls: list[Call], f: str) -> list[Call]:
    """The acknowledged calls of a function."""
    return [call for call in calls if call.f == f and call.ok]


def possible(calls: list[Call], f: str) -> list[Call]:
    """The calls of a function that may have happened."""
    return [call for call in calls if call.f == f and call.outcome is not Outcome.FAIL]


def _bank(rng: random.Random, process: int, state: State) -> Answer:
    moved = rng.choice((0, 1, 2.5, 7, 2.5, 1, 0, 11))
    return "read", None, {"a": moved, "b": 10 - moved + (rng.random() < 0.1)}


def _one_total(calls: list[Call]) -> bool:
    reads = [read.value.values() for read in acked(calls, "read")]
    return all(sum(a) == sum(b) and min(a) >= 0 for a, b in product(reads, reads))


def _forking(rng: random.Random, process: int, state: State) -> Answer:
    keys = rng.sample((1, "1", ":a"), rng.randint(2, 3))
    if not state[keys[0]] and rng.random() < 0.4:
        state[keys[0]].append(1)
        return "txn", [["w", keys[0], 1]], [["w", keys[0], 1]]
    return "txn", [["r", key, None] for key in keys], [["r", key, rng.choice((1, None))] for key in keys]


def _no_fork(calls: list[Call]) -> bool:
    reads = [{key: value for f, key, value in txn.value if f == "r"} for txn in acked(calls, "txn")]
    return not any(
        a[x] and not b[x] and b[y] and not a[y]
        for a, b in combinations(reads, 2)
        for x, y in permutations(a.keys() & b.keys(), 2)
    )


def _versions(rng: random.Random, process: int, state: State) -> Answer:
    written = state["versions"]
    if rng.random() < 0.5:
        written.append(len(written) - 2)
        return "write", written[-1], written[-1]
    return "read", None, rng.choice([None, *written][-2:])


def _sessions_move_on(calls: list[Call]) -> bool:
    return all(
        before.value is None or (read.value is not None and read.value >= before.value)
        for before, read in product(calls, acked(calls, "read"))
        if before.process == read.process and before.precedes(read)
    )


def _ids(rng: random.Random, process: int, state: State) -> Answer:
    return "generate", None, rng.choice(VALUES)


def _all_differ(calls: list[Call]) -> bool:
    return not any(same(a.value, b.value) for a, b in combinations(acked(calls, "generate"), 2))


def _collection(f: str) -> Callable[[random.Random, int, State], Answer]:
    def store(rng: random.Random, process: int, state: State) -> Answer:
        if rng.random() < 0.6:
            value = rng.choice(VALUES)
            if not _has(state[f], value):
                state[f].append(value)
            return f, value, value
        return "read", None, [value for value in state[f] if rng.random() < 0.6]

    return store


def _has(values: list[Any], value: Any) -> bool:
    return any(same(value, each) for each in values)


def _no_later_without_earlier(calls: list[Call]) -> bool:
    for read, earlier in product(acked(calls, "read"), acked(calls, "write")):
        for value in () if _has(read.value, earlier.value) else read.value:
            writes = [write for write in possible(calls, "write") if same(write.value, value)]
            if writes and all(earlier.precedes(write) for write in writes):
                return False
    return True


def _nothing_lost(calls: list[Call]) -> bool:
    reads = acked(calls, "read")
    for value in VALUES:
        adds = [add for add in possible(calls, "add") if same(add.value, value)]
        saw = [read for read in reads if _has(read.value, value)]
        if any(all(read.precedes(add) for add in adds) for read in saw):
            return False
        for read in reads:
            if any(each.precedes(read) for each in adds + saw) and all(each.precedes(read) for each in saw):
                return False
    return True


def _subkeys(rng: random.Random, process: int, state: State) -> Answer:
    return (
        "read",
        None,
        [process, [rng.choice((0, "a", False)) if rng.random() < p else None for p in (0.3, 0.7, 0.9)]],
    )


def _no_gap(calls: list[Call]) -> bool:
    return not any(
        later is not None and earlier is None
        for read in acked(calls, "read")
        for later, earlier in combinations(read.value[1], 2)
    )


def _counter(rng: random.Random, process: int, state: State) -> Answer:
    if rng.random() < 0.5:
        state["adds"].append(amount := rng.choice((1, 2, -3, 2**70)))
        return "add", amount, amount
    return "read", None, sum(state["adds"]) + rng.choice((0, 0, 0, 0, 1, -1))


def _within_bounds(calls: list[Call]) -> bool:
    for read in acked(calls, "read"):
        adds = [add for add in possible(calls, "add") if not read.precedes(add)]
        sums = [sum(each) for each in product(*({add.value, add.value * add.precedes(read)} for add in adds))]
        if not min(sums) <= read.value <= max(sums):
            return False
    return True


def _broker(rng: random.Random, process: int, state: State) -> Answer:
    log, polled = state["log"], state[process]
    if len(log) < 3 and rng.random() < 0.5:
        offset = rng.randrange(5) if rng.random() < 0.2 else 2 * len(log)
        log.append([offset, 100 + len(log)])
        return "send", [["send", 7, log[-1][1]]], [["send", 7, log[-1]]]
    got = log[len(polled) :]
    polled += got
    if rng.random() < 0.2:
        got = rng.sample([*log, [2 * len(log), 100 + len(log)]], min(2, len(log) + 1))
    return "poll", [["poll"]], [["poll", {7: got}]]


def _one_log(calls: list[Call]) -> bool:
    sent: list[Any] = [(send, *send.value[0][2]) for send in acked(calls, "send")]
    polled: list[Any] = [(poll, *pair) for poll in acked(calls, "poll") for pair in poll.value[0][1][7]]
    senders = {send.value[0][2][1] if send.ok else send.value[0][2]: send for send in possible(calls, "send")}
    offsets = sorted({offset for _, offset, _ in sent + polled})

    def steps(messages: list[tuple[Any, ...]]) -> set[int]:
        return {
            offsets.index(b[1]) - offsets.index(a[1])
            for a, b in pairwise(sorted(messages, key=lambda message: message[0].process))
            if a[0].process == b[0].process
        }

    return (
        all((a[1] == b[1]) == (a[2] == b[2]) for a, b in combinations(sent + polled, 2))
        and all(value in senders and not poll.precedes(senders[value]) for poll, _, value in polled)
        and {value for _, _, value in sent} <= {value for _, _, value in polled}
        and steps(polled) <= {1}
        and all(step > 0 for step in steps(sent))
    )


def _etcd_answer(changes: tuple[Any, ...], f: str, asked: Any) -> tuple[tuple[Any, ...], Any]:
    """Return the changes after a request, and its response.

    ``changes`` has one (key, value or None) for each revision from 2 on.
    """
    last = {key: [key, value, revision] for revision, (key, value) in enumerate(changes, 2)}
    live = {key: last[key] for key in sorted(last) if last[key][1] is not None}
    if f == "range":
        return changes, [len(changes) + 1, [list(live.values()), len(live)]]
    conditions, ((name, key, *rest),), _ = asked
    if any((live[key][2] if key in live else 0) != due for key, _, due in conditions):
        return changes, [len(changes) + 1, True, []]
    if name == "put" or key in live:
        changes += ((key, rest[0] if rest else None),)
    return changes, [len(changes) + 1, False, [None if name == "put" else int(key in live)]]


def _etcd(rng: random.Random, process: int, state: State) -> Answer:
    key = rng.choice("ab")
    change = rng.choice((["put", key, "x", 0], ["put", key, "y", 0], ["delete", key]))
    conditions = rng.choice(([], [[key, "revision", rng.choice((0, 2, 3))]]))
    f, asked = rng.choice((("range", ["a", "z", 0]), ("txn", [conditions, [change], []])))
    changes, answer = _etcd_answer(tuple(state["changes"][: -1 if rng.random() < 0.3 else None]), f, asked)
    state["changes"] = list(changes)
    return f, [asked, None], [asked, answer]


def _one_etcd(calls: list[Call]) -> bool:
    def step(changes: tuple[Any, ...], f: str, value: Any, ok: bool) -> Any:
        after, answer = _etcd_answer(changes, f, value[0])
        return after if not ok or answer == value[1] else ILLEGAL

    happened = possible(calls, "range") + possible(calls, "txn")
    return has_legal_order(
        (), step, [Op(each.f, each.value, each.begin, each.end, each.ok) for each in happened]
    )


INVARIANTS: dict[str, tuple[Callable[[random.Random, int, State], Answer], Callable[[list[Call]], bool]]] = {
    "bank": (_bank, _one_total),
    "comments": (_collection("write"), _no_later_without_earlier),
    "counter": (_counter, _within_bounds),
    "etcd": (_etcd, _one_etcd),
    "kafka": (_broker, _one_log),
    "long-fork": (_forking, _no_fork),
    "sequential": (_subkeys, _no_gap),
    "sessions": (_versions, _sessions_move_on),
    "set": (_collection("add"), _nothing_lost),
    "unique-ids": (_ids, _all_differ),
}
_KEYS_IN_VALUES = ("etcd", "kafka", "long-fork", "sequential")


def invariant_history(model: str, rng: random.Random) -> tuple[Ops, list[Call], bool]:
    """Return a short history, both for the checkers and in readable form, and whether the definition holds."""
    store, holds = INVARIANTS[model]
    pairer, calls, running = EventPairer(), list[Call](), dict[int, Call]()
    states: list[State] = [
        defaultdict(list) for _ in range(1 if model in _KEYS_IN_VALUES else rng.randint(1, 2))
    ]
    outcomes = rng.choice(((Outcome.OK,), (*[Outcome.OK] * 5, Outcome.INFO, Outcome.FAIL)))
    clients, length = rng.randint(1, 3), rng.randint(4, 18)
    for position in range(length + clients):
        process = rng.randrange(clients) if position < length else position - length
        if process in running:
            call = running.pop(process)
            call.end = position
            pairer.complete(process, call.outcome, call.value)
        elif position < length:
            key, outcome = rng.randrange(len(states)), rng.choice(outcomes)
            f, asked, answer = store(rng, process, states[key])
            running[process] = Call(
                process, key, f, answer if outcome is Outcome.OK else asked, outcome, position
            )
            calls.append(running[process])
            pairer.invoke(process, f, key if len(states) > 1 else None, asked)
    return (
        pairer.ops(),
        calls,
        all(holds([call for call in calls if call.key == key]) for key in range(len(states))),
    )
