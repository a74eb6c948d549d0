"""Converts the events of a Jepsen history into operations, whichever notation they were written in.

These rules are based on Jepsen's own tools:

- A process that is named by a keyword, such as a nemesis or a logger, is not a client. Its events are
  dropped.
- A client's ``:info`` event without an open operation is only a remark, and is dropped.
- An operation that ends with ``:info``, or never ends, may take effect at any later time.
- Events without a ``:process`` belong to one unnamed client. Elle's paper prints histories in this way.
- A history may consist of completions only, as in Elle. Each operation is then assumed to have begun when the
  previous operation of its process ended.

Sources: jepsen.history client-op?, knossos.history, knossos.cli read-history.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Iterable
from itertools import chain
from typing import Any, Final, NamedTuple

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.formats.edn import Keyword
from outlast._internal.results.history.formats.events import NAMELESS, TIME_NS_MAX, EventPairer, absurd_time
from outlast._internal.results.history.formats.limits import ReadingTimeoutError
from outlast._internal.results.history.op import Ops, Outcome

REBALANCED: Final = "rebalanced"
"""The error text that marks an operation with a ``:rebalance-log`` in Jepsen's Kafka test.

The polls of such an operation need not be in order.
"""
STRAY_INFO: Final = "of type :info without an invocation"
"""The reason that is reported for dropping a client's ``:info`` event that completes no operation."""
_OUTCOMES: Final = {":ok": Outcome.OK, ":fail": Outcome.FAIL, ":info": Outcome.INFO}


class Event(NamedTuple):
    """The relevant fields of an event.

    Attributes:
        outcome: How the operation ended, or None for an invocation.
        dropped: Why the event does not belong to a client, or None if it does.
    """

    f: str
    outcome: Outcome | None
    process: Any = NAMELESS
    key: Any = None
    value: Any = None
    time_ns: int | None = None
    error: str | None = None
    dropped: str | None = None


def at_line(error: HistoryError, line: int) -> HistoryError:
    """Return a copy of an error, with a line number added."""
    message = str(error).removeprefix(f"{error.file}: ")
    return HistoryError(message, file=error.file, line=line, hint=error.hint)


def event_ops(
    events: Iterable[tuple[Any, int]], file: str | None, line_of: Callable[[int], int] = int
) -> Ops:
    """Pair events into client operations, consuming them one at a time. O(n).

    Args:
        events: Each event as a parsed EDN map, together with its position in the input.
        line_of: Converts an event's position, as given in ``events``, to a line number for error messages.

    Raises:
        HistoryError: An event is invalid, a completion has no invocation, or a process has two open
            operations. The error names the line.
    """
    pairer = EventPairer(file)
    source = iter(events)
    held = []
    following: _Following | None = None
    for event in source:
        held.append(event)
        if _is_invocation(event[0]):
            break
    else:
        following = _completions(held)
        for process in following:
            _invoke_next(pairer, following, process)
    for form, place in chain(held, source):
        try:
            _take(pairer, read_event(form, file), following)
        except HistoryError as error:
            if error.line is not None or isinstance(error, ReadingTimeoutError):
                raise
            raise at_line(error, line_of(place)) from None
    return pairer.ops()


_Following = dict[Any, deque[dict[str, Any]]]
"""The remaining completions of each process, in a history that has no invocations."""


def _is_client(event: dict[str, Any]) -> bool:
    return not isinstance(event.get(":process", NAMELESS), Keyword | list | dict)


def _outcome(event: dict[str, Any]) -> Outcome | None:
    kind = event.get(":type")
    return _OUTCOMES.get(kind) if isinstance(kind, str) else None


def _is_invocation(form: Any) -> bool:
    return isinstance(form, dict) and form.get(":type") == ":invoke" and _is_client(form)


def _completions(forms: list[tuple[Any, int]]) -> _Following:
    following: _Following = defaultdict(deque)
    for form, _ in forms:
        if isinstance(form, dict) and _outcome(form) is not None and _is_client(form):
            following[form.get(":process", NAMELESS)].append(form)
    return following


def _invoke_next(pairer: EventPairer, following: _Following | None, process: Any) -> None:
    if following is not None and following[process]:
        event = following[process].popleft()
        pairer.invoke(process, _function(event), event.get(":key"), event.get(":value"))


def _function(event: dict[str, Any]) -> str:
    f = event.get(":f")
    return "txn" if f is None else str(f).removeprefix(":")


def read_event(form: Any, file: str | None) -> Event:
    """Convert a parsed form to an event. Raises HistoryError, without a line number, if it is not a valid event."""
    if not isinstance(form, dict):
        shown = f"{form!r:.60}" if isinstance(form, str | int | float) else f"a {type(form).__name__}"
        raise HistoryError(f"expected an event as a map, got {shown}", file=file)
    process, kind = form.get(":process", NAMELESS), form.get(":type")
    if isinstance(process, list | dict):
        raise HistoryError(f":process must be a number or a name, got {str(process)[:60]}", file=file)
    time_ns, f, outcome = form.get(":time"), _function(form), _outcome(form)
    if not _is_client(form):
        return Event(f, outcome, dropped=f"from process {process}, which is not a client")
    if isinstance(time_ns, float) and not abs(time_ns) <= TIME_NS_MAX:
        raise absurd_time(time_ns, file)
    if outcome is None and kind != ":invoke":
        shown = "no :type" if kind is None else f"the :type {str(kind).removeprefix(':')}"
        raise HistoryError(f"an event has {shown}; expected :invoke, :ok, :fail or :info", file=file)
    error = form.get(":error")
    if error is None and form.get(":rebalance-log"):
        error = REBALANCED
    time_ns = time_ns if type(time_ns) is int else None
    text = None if error is None else str(error)
    return Event(f, outcome, process, form.get(":key"), form.get(":value"), time_ns, text)


def _take(pairer: EventPairer, event: Event, following: _Following | None) -> None:
    f, outcome, process, key, value, time_ns, error, dropped = event
    if dropped is not None:
        pairer.drop(dropped, f if outcome is Outcome.OK else None)
    elif outcome is None:
        pairer.invoke(process, f, key, value, time_ns=time_ns)
    elif outcome is Outcome.INFO and not pairer.is_open(process):
        pairer.drop(STRAY_INFO)
    else:
        pairer.complete(process, outcome, value, f=f, time_ns=time_ns, error=error)
        _invoke_next(pairer, following, process)
