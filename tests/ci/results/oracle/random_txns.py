"""Small random histories of transactions, on correct, stale and faulty stores.

They include failed and open transactions, clients that continue after an unknown outcome, keys and values of every
type, and histories without timestamps.
"""

from __future__ import annotations

import json
import random
from dataclasses import dataclass, field
from typing import Any

from levels import NIL, Txn, Value

from outlast._internal.results.history.formats.events import EventPairer
from outlast._internal.results.history.formats.sessions import SessionTxn, session_ops
from outlast._internal.results.history.op import Ops, Outcome

KEYS = ("0", "1", '":a"', '"a"', "true", "1.0", "null", "[1, 2]", '"1"')
VALUES = (
    *(str(n) for n in range(8)),
    '":a"',
    '"a"',
    "true",
    "1.0",
    '"1"',
    "-1",
    str(2**65),
    "null",
    "[1]",
    '""',
)
NEVER_WRITTEN = "99"


@dataclass
class _Store:
    """The committed states, oldest first. ``careless`` is the probability that a read is wrong."""

    lists: bool
    careless: float
    rng: random.Random
    states: list[dict[str, Value]] = field(default_factory=lambda: [{}])

    def read(self, state: dict[str, Value], mine: list[str], key: str, written: list[str]) -> Value:
        """Return the result of a read by a transaction that wrote ``mine``. ``written`` has all writes to the key."""
        held = state.get(key, () if self.lists else NIL)
        seen: Value = (*held, *mine) if self.lists else mine[-1] if mine else held
        if self.rng.random() >= self.careless:
            return seen
        other = self.rng.choice([*written, *written, *written, NIL, NEVER_WRITTEN])
        if not self.lists:
            return other
        shown = list(seen)
        match self.rng.randrange(4):
            case 0 if shown:
                shown.pop(self.rng.choice((0, -1, -1)))
            case 1:
                self.rng.shuffle(shown)
            case _ if other != NIL:
                shown.append(other)
        return tuple(shown)

    def commit(self, writes: dict[str, list[str]]) -> None:
        """Add a state."""
        new = dict(self.states[-1])
        for key, values in writes.items():
            new[key] = (*new.get(key, ()), *values) if self.lists else values[-1]
        self.states.append(new)


def txn_history(rng: random.Random, *, lists: bool) -> tuple[Ops, list[Txn]]:
    """Return two to five transactions, for the checkers and for brute force."""
    asked = _asked(rng, lists)
    events, timed = _events(rng, [process for process, _, _ in asked]), rng.random() > 0.1
    begin = {number: at for at, (number, ends) in enumerate(events) if not ends}
    end = {number: at if timed else len(events) for at, (number, ends) in enumerate(events) if ends}
    done = _run(rng, asked, sorted(begin, key=lambda n: rng.uniform(begin[n], end[n])), lists)
    txns = [
        Txn(tuple(mops), process, begin[number], end[number], outcome)
        for number, ((process, outcome, _), mops) in enumerate(zip(asked, done, strict=True))
    ]
    if not timed:
        return session_ops(
            SessionTxn(txns[n].process, _plain(txns[n]), Outcome[txns[n].outcome.upper()]) for n in begin
        ), txns
    pairer = EventPairer()
    for number, ends in events:
        txn = txns[number]
        if ends:
            pairer.complete(txn.process, Outcome[txn.outcome.upper()], _plain(txn), f="txn")
        else:
            pairer.invoke(txn.process, "txn", None, _plain(txn, asked=True))
    return pairer.ops(), txns


def _asked(rng: random.Random, lists: bool) -> list[tuple[int, str, list[tuple[str, str]]]]:
    """Return (process, outcome, [(key, what is written, or "")]) of each transaction; each value once a key."""
    typed, count = rng.random() < 0.3, rng.choice((2, 3, 3, 4, 4, 5))
    keys = rng.sample(KEYS, rng.randint(1, 3)) if typed else KEYS[:2][: rng.randint(1, 2)]
    values = {key: rng.sample(VALUES, len(VALUES)) if typed else [str(n) for n in range(20)] for key in keys}
    outcomes = rng.choice((("ok",), ("ok",) * 8 + ("info", "fail"), ("ok", "ok", "ok", "info", "fail")))
    clients, writes, most = rng.randint(1, count), rng.choice((0.3, 0.5, 0.7)), rng.randint(1, 4)
    return [
        (
            rng.randrange(clients),
            rng.choice(outcomes),
            [
                (key, values[key].pop() if rng.random() < writes else "")
                for key in rng.choices(keys, k=rng.randint(1, most))
            ],
        )
        for _ in range(count)
    ]


def _events(rng: random.Random, processes: list[int]) -> list[tuple[int, bool]]:
    """Return (transaction, whether it ends) in a random order, each process' one after another."""
    waiting = {p: [n for n, each in enumerate(processes) if each == p] for p in set(processes)}
    running: dict[int, int] = {}
    events: list[tuple[int, bool]] = []
    while running or any(waiting.values()):
        process = rng.choice([p for p in waiting if p in running or waiting[p]])
        ends = process in running
        number = running.pop(process) if ends else waiting[process].pop(0)
        if not ends:
            running[process] = number
        events.append((number, ends))
    return events


def _run(
    rng: random.Random, asked: list[tuple[int, str, list[tuple[str, str]]]], order: list[int], lists: bool
) -> list[list[tuple[str, str, Value]]]:
    """Run the transactions in this order, on states up to three commits old."""
    store = _Store(lists, rng.choice((0.0, 0.0, 0.1, 0.3)), rng)
    lag, anew = rng.randint(0, 3), rng.random() < 0.3
    written = {
        key: [v for _, _, mops in asked for k, v in mops if k == key and v]
        for _, _, mops in asked
        for key, _ in mops
    }
    done: list[list[tuple[str, str, Value]]] = [[] for _ in asked]
    for number in order:
        _, outcome, mops = asked[number]
        mine: dict[str, list[str]] = {}
        state = rng.choice(store.states[-1 - lag :])
        for key, value in mops:
            state = rng.choice(store.states[-1 - lag :]) if anew else state
            if value:
                mine.setdefault(key, []).append(value)
                done[number].append(("append" if lists else "w", key, value))
            else:
                done[number].append(("r", key, store.read(state, mine.get(key, []), key, written[key])))
        if outcome == "ok" or (outcome == "info" and rng.random() < 0.6):
            store.commit(mine)
    return done


def _plain(txn: Txn, *, asked: bool = False) -> list[list[Any]]:
    """Return the micro-operations as a client records them. With ``asked``, the reads have no results yet."""
    return [[f, json.loads(key), None if asked and f == "r" else _value(value)] for f, key, value in txn.mops]


def _value(value: Value) -> Any:
    return [json.loads(each) for each in value] if isinstance(value, tuple) else json.loads(value)
