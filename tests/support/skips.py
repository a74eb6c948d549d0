"""The only ways to skip a test.

A test is skipped either because something that the Makefile installs is missing, or because this machine cannot run
it. The first kind fails in a run that must be complete, which ``.ci/run`` requests with ``OUTLAST_TESTS_COMPLETE``.
"""

from __future__ import annotations

import pytest

from outlast._internal.lab.interfaces.programs import missing

COMPLETE = "OUTLAST_TESTS_COMPLETE"
LACKING = "not provided: "
"""The prefix of the skip reason when something that could be installed is missing."""


def needs(*programs: str) -> pytest.MarkDecorator:
    """Mark tests that need programs which ``make systems`` installs."""
    return unless(missing(*programs))


def unless(lack: str | None) -> pytest.MarkDecorator:
    """Mark tests that need root or something from ``make systems``. ``lack`` is why it is missing, or None."""
    return pytest.mark.skipif(bool(lack), reason=f"{LACKING}{lack}")


def require(lack: str | None) -> None:
    """Skip the running test if it needs root, or something from ``make systems``, and that is missing."""
    if lack:
        pytest.skip(f"{LACKING}{lack}")


def cannot(reason: str | None) -> None:
    """Skip the running test because this machine, or the system under test, cannot support it."""
    if reason:
        pytest.skip(reason)


def cannot_mark(condition: bool, reason: str) -> pytest.MarkDecorator:
    """Mark tests that this machine cannot run while the condition holds."""
    return pytest.mark.skipif(condition, reason=reason)


def reason_of(report: pytest.TestReport | pytest.CollectReport) -> str:
    """Return the skip reason of a report, without pytest's prefix."""
    _path, _line, words = (
        report.longrepr if isinstance(report.longrepr, tuple) else ("", 0, str(report.longrepr))
    )
    return words.removeprefix("Skipped: ")
