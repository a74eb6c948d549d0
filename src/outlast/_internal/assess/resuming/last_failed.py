"""``--last-failed``: selects the failures that did not pass when they were last assessed."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

from outlast._internal.assess.planning.arguments import AssessArguments
from outlast._internal.assess.resuming.inputs import find_assessments
from outlast._internal.assess.selection import FailureSelection
from outlast._internal.base.errors import HistoryError
from outlast._internal.base.wording import joined
from outlast._internal.results.history.assessment_store import load_assessment


def select_last_failed(
    arguments: AssessArguments, runnable: Sequence[str], report: Callable[[str], None]
) -> tuple[str, ...]:
    """Return the value that ``--only`` takes. As in pytest, it stays as it is if nothing has failed.

    Args:
        runnable: The names of the cluster's failures, as its files stand now.
    """
    earlier = find_assessments(arguments)
    if arguments.resume and earlier:
        return next(iter(earlier.values())).only
    unresolved = _list_unresolved(reversed(earlier), FailureSelection(only=arguments.only))
    selected = [name for name in unresolved if name in runnable]
    gone = [name for name in unresolved if name not in runnable]
    if gone:
        report(f"--last-failed leaves out {joined(gone)}, which cannot run on this cluster any longer")
    if not selected:
        report("--last-failed found no earlier failure to repeat, so it leaves nothing out")
        return arguments.only
    report(f"--last-failed selects {joined(selected)}")
    return tuple(selected)


def _list_unresolved(oldest_first: Iterable[Path], selection: FailureSelection) -> list[str]:
    """Return the selected failures whose latest verdict in these assessments is not a pass."""
    latest_verdicts: dict[str, str] = {}
    for store in oldest_first:
        with contextlib.suppress(HistoryError):  # it was killed before its first run
            latest_verdicts.update(load_assessment(store).failure_verdicts)
    return [
        name for name, verdict in latest_verdicts.items() if verdict != "pass" and selection.selects(name)
    ]
