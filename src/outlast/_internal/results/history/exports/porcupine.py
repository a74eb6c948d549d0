"""Exports a history in one of Porcupine's two log formats.

The key-value log holds get, put and append. Jepsen's etcd log holds read, write and cas.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from typing import Any, Final, TextIO

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.exports.rows import events_of, function_at, is_ok, value_at
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import NONE, Ops, Outcome

_KV: Final = frozenset({"get", "put", "append"})
_REGISTER: Final = frozenset({"read", "write", "cas"})


def write_porcupine(history: History, stream: TextIO) -> tuple[str, ...]:
    """Write the history of a key-value store, or of a single integer register, in the form that Porcupine reads.

    Operations that definitely failed are omitted. An operation with an unknown outcome is left without a
    completion, and its process continues under a new number.

    Raises:
        HistoryError: The history has other operations, several registers, or values that the logs cannot
            hold.
    """
    ops = history.ops
    called = {ops.f_names[code] for code in set(ops.f.tolist())}
    if called <= _KV:
        lines = list(_kv_lines(ops))
    elif called <= _REGISTER:
        lines = list(_register_lines(ops))
    else:
        strange = ", ".join(sorted(called - _KV - _REGISTER) or sorted(called))
        raise HistoryError(
            f"the porcupine format does not support {strange}",
            hint="choose another format; porcupine supports only get, put and append on keys, or read, write and cas "
            "on one register",
        )
    stream.writelines(lines)
    return ()


def _written_events(ops: Ops) -> Iterator[tuple[int, bool, int]]:
    """Yield (operation index, is completion, process) for each event to write.

    An operation with an unknown outcome gets no completion event, and its process continues under a new number.
    """
    numbers: dict[int, int] = {}
    free = count(int(ops.process.max(initial=-1)) + 1)
    for index, is_end in events_of(ops):
        process, outcome = int(ops.process[index]), int(ops.outcome[index])
        if outcome == Outcome.FAIL or (outcome != Outcome.OK and is_end):
            continue
        if process not in numbers:
            numbers[process] = process if process >= 0 else next(free)
        yield index, is_end, numbers[process]
        if outcome != Outcome.OK:
            numbers[process] = next(free)


def _kv_lines(ops: Ops) -> Iterator[str]:
    for index, is_end, process in _written_events(ops):
        f, value = function_at(ops, index), value_at(ops, index)
        if f == "get" and value is None and is_ok(ops, index):
            continue  # the result of this read is unknown
        key = int(ops.key[index])
        if key == NONE:
            raise HistoryError(f"op {index} has no key, which porcupine's key-value log requires")
        name = ops.key_name(key)
        shown = "nil" if f == "get" and not is_end else f'"{_text(index, value)}"'
        kind = "ok" if is_end else "invoke"
        yield f'{{:process {process}, :type :{kind}, :f :{f}, :key "{_text(index, name)}", :value {shown}}}\n'


def _text(index: int, value: Any) -> str:
    if value is None or isinstance(value, list | dict) or "\n" in str(value) or '"' in str(value):
        raise HistoryError(
            f"op {index} has the value {str(value)[:40]!r}, but porcupine's key-value log supports only plain strings"
        )
    return str(value)


def _register_lines(ops: Ops) -> Iterator[str]:
    if len(set(ops.key.tolist())) > 1:
        raise HistoryError(
            "porcupine's etcd log supports only one register", hint="export the history of a single key"
        )
    for index, is_end, process in _written_events(ops):
        f, value = function_at(ops, index), value_at(ops, index)
        if f == "read" and value is None:
            continue  # the result of this read is unknown
        kind = "ok" if is_end else "invoke"
        if f == "cas":
            missed = isinstance(value, list) and len(value) == 1
            pair = value * 2 if missed else value
            if not isinstance(pair, list) or len(pair) != 2:
                raise HistoryError(f"op {index} is not a cas of the form [expected new]")
            shown = f"[{_integer(index, pair[0])} {_integer(index, pair[1])}]"
            kind = "fail" if missed and is_end else kind
        elif f == "read":
            shown = "nil" if not is_end or value == [None] else _integer(index, value)
        else:
            shown = _integer(index, value)
        yield f"INFO  jepsen.util - {process}\t:{kind}\t:{f}\t{shown}\n"


def _integer(index: int, value: Any) -> str:
    if type(value) is not int or value < 0:
        raise HistoryError(
            f"op {index} has the value {str(value)[:40]}, but porcupine's etcd log supports only non-negative "
            "integers"
        )
    return str(value)
