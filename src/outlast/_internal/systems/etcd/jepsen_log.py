"""Reads the console log of Jepsen's etcd test, which Porcupine's tests use.

The log is interpreted as Porcupine interprets it:

- A failed cas was executed and its comparison did not match, which is information about the register. It
  becomes an acknowledged cas with the single value ``[expected]``.
- A read of nil saw a register that was never written. It becomes ``[null]``, because in Knossos a plain nil
  is a read of an unknown value.
- An operation that timed out has an unknown outcome.

Source: porcupine_test.go in anishathalye/porcupine.
"""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.formats.events import EventPairer
from outlast._internal.results.history.formats.porcupine import OUTCOMES, numbered_lines
from outlast._internal.results.history.op import Ops, Outcome

_ETCD_LINE: Final = re.compile(r"INFO\s+jepsen\.util\s+-\s+(?P<process>\S+)\s+:(?P<type>\S+)\s+(?P<rest>.*)")
_ETCD_OP: Final = re.compile(
    r":(?P<f>read|write|cas)\s+(?:(?P<nil>nil)|(?P<timeout>:timed-out)|(?P<value>\d+)|\[(?P<a>\d+)\s+(?P<b>\d+)\])\s*"
)


def read_porcupine_etcd(text: str, file: str | None = None) -> Ops:
    """Return the operations on one cas-register from a console log of Jepsen's etcd test. O(length).

    Lines from other loggers, and from non-numeric processes such as the nemesis, are skipped.

    Raises:
        HistoryError: An operation is malformed, or the file is truncated. The error names the line.
    """
    pairer = EventPairer(file)
    for number, line in numbered_lines(text):
        match = _ETCD_LINE.match(line)
        if match is None:
            if not text.endswith("\n") and number == text.count("\n") + 1:
                raise HistoryError(f"the file is truncated at {line[:60]!r}", file=file, line=number)
            pairer.drop("from other loggers")
            continue
        if not match["process"].isdigit():
            f = match["rest"].partition("\t")[0].partition(" ")[0].removeprefix(":")
            reason = f"from process {match['process']}, which is not a client"
            pairer.drop(reason, f if match["type"] == "ok" else None)
            continue
        op = _ETCD_OP.fullmatch(match["rest"])
        kind = match["type"]
        if op is None or (kind != "invoke" and kind not in OUTCOMES):
            raise HistoryError(f"not a cas-register operation: {line[:80]!r}", file=file, line=number)
        process, f = int(match["process"]), op["f"]
        if kind == "invoke":
            value = [int(op["a"]), int(op["b"])] if op["a"] else int(op["value"]) if op["value"] else None
            pairer.invoke(process, f, None, value, line=number)
        elif op["timeout"] or kind == "info":
            # A timeout leaves the outcome unknown, even if the log marks the operation as failed.
            pairer.complete(process, Outcome.INFO, None, f=f, error="timed out", line=number)
        elif f == "cas":
            _complete_cas(pairer, process, kind, [int(op["a"]), int(op["b"])] if op["a"] else None, number)
        else:
            saw = int(op["value"]) if op["value"] else [None]
            pairer.complete(process, OUTCOMES[kind], saw, f=f, line=number)
    return pairer.ops()


def _complete_cas(pairer: EventPairer, process: int, kind: str, value: list[int] | None, line: int) -> None:
    if value is None:
        raise HistoryError(
            "a cas operation requires a value of the form [expected new]", file=pairer.file, line=line
        )
    # The value is [expected, new] if the comparison matched, and [expected] if it did not.
    pairer.complete(process, Outcome.OK, value if kind == "ok" else value[:1], f="cas", line=line)
