"""Compares the successful responses to numbered requests with the IDs that ``stored_ids`` returns.

A success without its row is a lost write, but only if the query is seen to return the requests' numbers and to keep
them. In any other case, the report says that the responses were not compared.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np

from outlast._internal.base.units import NS_PER_S
from outlast._internal.postgres.application.http_settings import NUMBER_VARIABLE, Request, labels, map_texts
from outlast._internal.postgres.application.settings import ProgramSettings
from outlast._internal.results.history.http import http_ops, requests_to
from outlast._internal.results.history.op import I64, NEVER, Mask, Ops, Outcome
from outlast._internal.results.history.programs import ID_EXAMPLES_MAX, IdComparison

_NUMBER: Final = re.compile(rf"\${NUMBER_VARIABLE}\b|\$\{{{NUMBER_VARIABLE}\}}")
_STORING_METHODS: Final = ("POST", "PUT", "PATCH")
_CALM_MARGIN_NS: Final = 2 * NS_PER_S
"""A fault may still affect a request that was answered this long before it, as through a queue or a standby's lag."""
_EXPIRED_MIN: Final = 10
"""If this many of the oldest rows are missing, something removes old rows, as by dropping a partition."""


@dataclass(frozen=True, slots=True)
class StoredRows:
    """What ``stored_ids`` returned, and what may have kept a row out of that.

    Attributes:
        earlier: The IDs that it returned before the first request.
        is_filtered: Whether the query may leave out rows, or Outlast cannot see what happens to them.
        is_limited: Whether the query has a LIMIT.
        changes: What the program did to the query's tables, out of "insert", "update" and "delete".
        is_unlogged: Whether a crash empties one of those tables.
        discarded: The number of the program's commits that did not survive.
    """

    ids: Collection[str]
    earlier: Collection[str] = ()
    is_filtered: bool = False
    is_limited: bool = False
    changes: Collection[str] = ()
    is_unlogged: bool = False
    discarded: int = 0


class _Successes(NamedTuple):
    """The successes of one request, in the order in which they were sent."""

    ids: list[str]
    answered_ns: I64
    is_stored: Mask

    def until(self, count: int) -> _Successes:
        return _Successes(self.ids[:count], self.answered_ns[:count], self.is_stored[:count])


class _NotComparableError(Exception):
    """Says why a request's responses cannot be compared with the data."""


class ResponseComparison(NamedTuple):
    """The successes that were compared.

    Attributes:
        answered_ns: The time of each success, by its ID.
        missing: The IDs of those without a row.
        unchecked: What was not compared, and why.
        doubt: Why the missing rows may not be lost, or "".
    """

    answered_ns: dict[str, int]
    missing: list[str]
    unchecked: list[str]
    doubt: str = ""

    def added_to(self, own: IdComparison, own_ids: Collection[str]) -> IdComparison:
        """Return the comparison of the IDs that the program reported itself, together with these."""
        if self.doubt:
            return replace(own, error=self.doubt)
        missing = [name for name in self.missing if name not in own_ids]
        times_ns = [self.answered_ns[name] for name in self.missing]
        return replace(
            own,
            acked=own.acked + len(self.answered_ns.keys() - set(own_ids)),
            missing=own.missing + len(missing),
            first_missing=(*own.first_missing, *missing)[:ID_EXAMPLES_MAX],
            missing_between_ns=(min(times_ns), max(times_ns)) if times_ns else None,
            is_partial=bool(self.unchecked) and not own.acked,
        )


def not_compared(what: str, reason: str) -> str:
    """Return an entry of ``ProgramRecord.unchecked``."""
    why = f"the responses were not compared with the data, because {reason}"
    return f"whether each success of {what} was stored ({why})"


class NumberedRequests:
    """The requests of one run.

    Args:
        queued: The indices of the requests whose work may be stored after the response.
    """

    def __init__(self, ops: Ops, workload: str, settings: ProgramSettings, queued: Collection[int]) -> None:
        self._ops, self._workload, self._settings, self._queued = ops, workload, settings, queued

    def count_awaited(self, rows: StoredRows) -> int:
        """Return how many successes may still get their rows. Those before the oldest stored one will not."""
        awaited = 0
        for key in range(len(self._settings.http)):
            try:
                is_stored = self._successes(key, rows).is_stored
            except _NotComparableError:
                continue
            awaited += int(np.count_nonzero(~is_stored[np.argmax(is_stored) :]))
        return awaited

    def compare(self, rows: StoredRows | None, fault_ns: int = NEVER) -> ResponseComparison:
        """Compare each request's successes with the rows, which are None if there is no query. O(n).

        Args:
            fault_ns: When the first fault began.
        """
        result = ResponseComparison({}, [], [])
        must_write = {request.key for request in self._settings.writing_requests}
        of_readers: list[str] = []
        for key, label in enumerate(labels(self._settings.http)):
            try:
                successes = self._successes(key, rows)
                assert rows is not None
                settled = _without_queue(successes) if key in self._queued else successes
                _require_kept(settled, rows, fault_ns)
            except _NotComparableError as reason:
                (result.unchecked if key in must_write else of_readers).append(
                    not_compared(label, str(reason))
                )
                continue
            if len(settled.ids) < len(successes.ids):
                result.unchecked.append(f"whether the last successes of {label} were stored after the run")
            result.answered_ns.update(zip(settled.ids, settled.answered_ns.tolist(), strict=True))
            result.missing.extend(settled.ids[index] for index in np.flatnonzero(~settled.is_stored))
        if not (result.answered_ns or result.unchecked):
            result.unchecked.extend(of_readers)  # a GET may write too
        if rows and "delete" in rows.changes and len(result.missing) > rows.discarded:
            doubt = f"it lacks the successful request {result.missing[0]}, but your program also deletes such rows"
            return result._replace(doubt=doubt)
        return result

    def _successes(self, key: int, rows: StoredRows | None) -> _Successes:
        """Raise _NotComparableError unless the query returns some of this request's numbers."""
        request = self._settings.http[key]
        if request.method not in _STORING_METHODS:
            raise _NotComparableError(f"a {request.method} request promises no row")
        if not _spellings(request):
            raise _NotComparableError(f"the request has no ${NUMBER_VARIABLE}")
        if rows is None:
            raise _NotComparableError("no stored_ids query returned the requests' numbers")
        sent = requests_to(self._ops, self._workload, key)
        succeeded = sent[self._ops.outcome_is(Outcome.OK)[sent]]
        numbers = self._ops.value[succeeded].tolist()
        for spelling in _spellings(request):
            ids = [_spelled(spelling, number) for number in numbers]
            is_new = np.array([name not in rows.earlier for name in ids], dtype=bool)
            new_ids = [name for name in ids if name not in rows.earlier]
            is_stored = np.array([name in rows.ids for name in new_ids], dtype=bool)
            if not _is_mostly(is_new) and ids:
                raise _NotComparableError("stored_ids returned those numbers before they were sent")
            if is_stored.any() and self._lacks_unsent_numbers(spelling, rows):
                return _Successes(new_ids, self._ops.complete_ns[succeeded][is_new], is_stored)
        raise _NotComparableError("stored_ids does not return the requests' numbers")

    def _lacks_unsent_numbers(self, spelling: str, rows: StoredRows) -> bool:
        """Return whether the IDs have the gaps of the requests' numbers. A serial column counts through those."""
        unsent = (_spelled(spelling, number) for number in self._unsent_numbers)
        return bool(self._unsent_numbers) and not any(
            name in rows.ids and name not in rows.earlier for name in unsent
        )

    @cached_property
    def _unsent_numbers(self) -> list[int]:
        ops = self._ops
        keys = [key for key, request in enumerate(self._settings.http) if _spellings(request)]
        sent = ops.value[http_ops(ops, self._workload) & np.isin(ops.key, keys)]
        unsent: list[int] = np.setdiff1d(np.arange(sent.min(), sent.max()), sent).tolist()
        return unsent


def _spellings(request: Request) -> list[str]:
    """Return the forms in which a request's number may be stored: alone, or in a field such as order-NUMBER."""
    texts = re.split(r"[/?&=]", request.url)
    map_texts([request.form, request.body, request.headers], texts.append)
    if isinstance(request.body, str):
        texts += re.split(r"""["'&=<>]""", request.body)
    numbered = list(filter(_NUMBER.search, texts))
    return list(dict.fromkeys([f"${NUMBER_VARIABLE}", *numbered])) if numbered else []


def _spelled(spelling: str, number: int) -> str:
    return _NUMBER.sub(str(number), spelling)


def _without_queue(successes: _Successes) -> _Successes:
    """Leave out the successes after the newest stored one, which may still wait in a queue."""
    return successes.until(int(np.flatnonzero(successes.is_stored)[-1]) + 1)


def _require_kept(successes: _Successes, rows: StoredRows, fault_ns: int) -> None:
    """Raise _NotComparableError if rows are also missing for a reason other than a loss."""
    is_stored = successes.is_stored
    if is_stored.all():
        return
    is_calm = successes.answered_ns < fault_ns - _CALM_MARGIN_NS
    lacks_calm_rows = not (is_calm.any() and is_stored[is_calm].all())
    if lacks_calm_rows and "delete" in rows.changes:
        raise _NotComparableError("your program deletes such rows")
    if rows.is_limited or (lacks_calm_rows and rows.is_filtered):
        raise _NotComparableError("stored_ids returns only some of the requests' numbers")
    if not (_is_mostly(is_stored[is_calm]) or _is_mostly(is_stored[~is_calm])):
        raise _NotComparableError("stored_ids returns only some of the requests' numbers")
    oldest_missing = int(np.argmax(is_stored))
    if oldest_missing >= (1 if "update" in rows.changes else _EXPIRED_MIN) and not rows.is_unlogged:
        raise _NotComparableError("stored_ids no longer returns the oldest numbers")


def _is_mostly(mask: Mask) -> bool:
    return 2 * int(np.count_nonzero(mask)) > len(mask)
