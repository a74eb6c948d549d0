"""Converts the result of one run in a campaign (a series of runs) into a table row, or into a reason to retry.

A run with the verdict ``pass`` or ``fail`` is conclusive. A run is retried if an overloaded machine made it
invalid. It is also retried if an error ended it without a verdict, unless the exit code is ``REFUSED``.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from outlast._internal.base.secrets import hide
from outlast._internal.results.history.attempts import InconclusiveAttempt
from outlast._internal.results.history.campaigns import CampaignRun
from outlast._internal.results.report.connections import downtime_s
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.suite_report import SKIPPED

REFUSED: Final = 64
"""The exit code for which a retry is pointless: invalid usage or configuration, or an unavailable feature."""

_UNEXPECTED_KINDS: Final = ("usage", "config", "history", "disk-full", "refused")
"""The kinds of error that have the exit code ``REFUSED``, but do not mean that the run's settings are unsupported."""

_COPIED: Final = (
    *("connect_outage_s", "rejoin_s", "acked", "acked_lost", "two_writers_s"),
    *("duration_s", "started", "replay", "postgresql_version", "version_warning"),
)
"""The fields that are copied unchanged from a run's report to its row."""

_CHANGING: Final = re.compile(r"\d+(\.\d+)?")


@dataclass(frozen=True, slots=True)
class RunEnd:
    """The result of a run's process.

    Attributes:
        code: The exit code.
        document: The output of ``--json``, which is a drill's report or {"error": …}.
    """

    code: int
    document: Mapping[str, Any]
    on_reused_lab: bool = False

    @property
    def disturbed(self) -> str:
        """Why the run is inconclusive and should be retried, or "" if it should not."""
        if "error" in self.document:
            message = hide(self.document["error"]["message"])
            return "" if self.code == REFUSED else f"the run ended without a verdict: {message}"
        checks = self.document["checks"] if self.document["verdict"] == "invalid" else ()
        results = (CheckResult.from_document(check) for check in checks if check["verdict"] == "invalid")
        return next((result.summary for result in results if result.obstacle == "overload"), "")


def inconclusive_attempt(end: RunEnd, run: str, attempt: int) -> InconclusiveAttempt | None:
    """Return what to list of an attempt that may be repeated, or None if its result stands, as a failure does."""
    if not end.disturbed:
        return None
    if "error" in end.document:
        return InconclusiveAttempt(run, attempt, (_line(end.document["error"]["message"]),))
    checks = [check for check in end.document["checks"] if check["verdict"] != "pass"]
    saw = tuple(f"{check['name']}: {_line(check['summary'])}" for check in checks)
    return InconclusiveAttempt(run, attempt, saw)


def row(settings: str, number: int, seed: int, tries: int, end: RunEnd) -> CampaignRun:
    """Return the row for one run in the campaign's results. ``end`` is the result of the run's last attempt.

    The other arguments are ``CampaignRun`` fields.
    """
    document = end.document
    if "error" in document:
        verdict = SKIPPED if _is_skippable(end) else "invalid"
        return CampaignRun(settings, number, seed, verdict, tries, reason=_line(document["error"]["message"]))
    verdict = document["verdict"]
    blamed = [check for check in document["checks"] if check["verdict"] == verdict != "pass"]
    measured: dict[str, Any] = {name: document.get(name) for name in _COPIED}
    return CampaignRun(
        *(settings, number, seed, verdict, tries),
        signature=signature(blamed),
        reason="; ".join(_line(check["summary"]) for check in blamed),
        store="" if verdict == "pass" else document["store"] or "",
        on_reused_lab=end.on_reused_lab,
        fast_forward=bool(document.get("fast_forward")),
        outage_s=downtime_s(document),
        **measured,
    )


def _is_skippable(end: RunEnd) -> bool:
    """Return whether a run's error only means that this machine or cluster does not support the run."""
    error = end.document["error"]
    is_expected = error.get("kind") not in _UNEXPECTED_KINDS and error.get("skippable") is not False
    return end.code == REFUSED and is_expected


def signature(checks: Sequence[Mapping[str, Any]]) -> str:
    """Return a string that identifies a kind of failure, so that similar failures can be grouped.

    The string names each check, followed by the causes in its evidence, or by its anomalies if there are no causes.
    If a check has neither, and has no numeric value, its summary is used instead, with the numbers removed.
    """
    return " + ".join(
        f"{check['name']} ({why})" if (why := _why(check)) else check["name"] for check in checks
    )


def _why(check: Mapping[str, Any]) -> str:
    causes = {piece["details"]["cause"] for piece in check["evidence"] if piece["details"].get("cause")}
    if causes or check["anomalies"]:
        return ", ".join(sorted(causes or check["anomalies"]))
    return "" if isinstance(check["value"], int | float) else _CHANGING.sub("…", _line(check["summary"]))


def _line(text: str) -> str:
    """Return the first line of a message, without secrets. The run's report has the rest."""
    return hide(text.partition("\n")[0])
