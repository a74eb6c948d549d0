"""The result of one run of a campaign: a row of its table, or the reason to start the run again.

A run that ended with ``pass`` or ``fail`` proves something. One on an overloaded machine, or without a verdict, does
not, and is started again.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from outlast.history.campaigns import CampaignRun
from outlast.report._connections import downtime_s
from outlast.report.findings import CheckResult
from outlast.report.suite_report import SKIPPED

REFUSED: Final = 64
"""The exit code of a run that would be refused again: bad usage or configuration, or something unavailable."""

_COPIED: Final = (
    *("connect_outage_s", "rejoin_s", "acked", "acked_lost", "two_writers_s"),
    *("duration_s", "started", "replay", "postgresql_version", "version_warning"),
)
"""What a row has from its run's report, by the same names."""

_CHANGING: Final = re.compile(r"\d+(\.\d+)?")


@dataclass(frozen=True, slots=True)
class RunEnd:
    """How a run ended. code: of its exit. document: what ``--json`` printed: a drill's report, or {"error": …}."""

    code: int
    document: Mapping[str, Any]
    on_reused_lab: bool = False

    @property
    def disturbed(self) -> str:
        """Why the run proves nothing although another attempt might; "" otherwise."""
        if "error" in self.document:
            message = self.document["error"]["message"]
            return "" if self.code == REFUSED else f"the run ended without a verdict: {message}"
        checks = self.document["checks"] if self.document["verdict"] == "invalid" else ()
        results = (CheckResult.from_document(check) for check in checks if check["verdict"] == "invalid")
        return next((result.summary for result in results if result.obstacle == "overload"), "")


def row(settings: str, number: int, seed: int, tries: int, end: RunEnd) -> CampaignRun:
    """Return the row of a run's last attempt. The other arguments are those of a CampaignRun."""
    document = end.document
    if "error" in document:
        verdict = SKIPPED if end.code == REFUSED else "invalid"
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


def signature(checks: Sequence[Mapping[str, Any]]) -> str:
    """Return what failed and why: each check with its causes, else its anomalies, else its words without numbers."""
    return " + ".join(
        f"{check['name']} ({why})" if (why := _why(check)) else check["name"] for check in checks
    )


def _why(check: Mapping[str, Any]) -> str:
    causes = {piece["details"]["cause"] for piece in check["evidence"] if piece["details"].get("cause")}
    if causes or check["anomalies"]:
        return ", ".join(sorted(causes or check["anomalies"]))
    return "" if isinstance(check["value"], int | float) else _CHANGING.sub("…", _line(check["summary"]))


def _line(text: str) -> str:
    """Return the first line of what a program said: the rest is in the run's report."""
    return text.partition("\n")[0]
