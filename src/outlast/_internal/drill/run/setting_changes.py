"""Suggests a change of settings that may prevent a failure, using the same remedies as ``outlast assess``."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.loader import stored_drill
from outlast._internal.base.config.stored import stored_cluster
from outlast._internal.base.config.traits import traits_of
from outlast._internal.lab.interfaces.assessment import ObservedSymptom
from outlast._internal.lab.interfaces.defaults import normalized_value
from outlast._internal.lab.interfaces.registry import SYSTEMS
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.causes.cause import Cause, SettingChange
from outlast._internal.results.checkers.causes.rules import CauseRule
from outlast._internal.results.checkers.definition import definition_of
from outlast._internal.results.history.assessment import FindingKind
from outlast._internal.results.history.store import RunDocument

_NO_PRIMARY: Final = (FindingKind.NO_FAILOVER, FindingKind.SLOW_RECOVERY)
_KINDS: Final[Mapping[str | None, tuple[FindingKind, ...]]] = {
    "lost-writes": (FindingKind.LOST_WRITES,),
    "two-writers": (FindingKind.TWO_WRITERS,),
    "node-behind": (FindingKind.NO_REJOIN,),
    "outage": _NO_PRIMARY,
    "failover": (FindingKind.NEEDLESS_FAILOVER,),
}


def with_setting_change(
    finding: Finding, rule: CauseRule, document: RunDocument, settings: Mapping[str, str] | None = None
) -> Finding:
    """Return a copy of ``finding`` whose cause suggests a change of settings with its cost, or else general advice.

    The finding is returned unchanged if it did not fail or if no remedy is known.

    Args:
        finding: A finding whose cause has been identified.
        rule: The rule that identified the cause. Only remedies that change a setting named by this rule are
            suggested, because it would take another run to show whether any other remedy helps.
        document: The run's document, which supplies the cluster and the drill.
        settings: The run's settings, by dotted name. The change omits settings that already have the
            suggested value.
    """
    if finding.verdict is not Verdict.FAIL or finding.cause is None or document.system not in SYSTEMS:
        return finding
    try:
        return replace(finding, cause=_advised(finding, finding.cause, rule, document, settings or {}))
    except Exception as error:  # noqa: BLE001 - a run and its verdict must not be lost to a suggestion
        logging.getLogger("outlast.run.setting_changes").debug(
            "cannot suggest a change for %s: %r", finding.name, error
        )
        return finding


def _advised(
    finding: Finding, cause: Cause, rule: CauseRule, document: RunDocument, settings: Mapping[str, str]
) -> Cause:
    if (cause.remedy and not rule.changes) or traits_of(document.system).runs_user_files:
        return cause
    system, spec = SYSTEMS[document.system], stored_cluster(document.cluster, document.name)
    symptoms = list(_symptoms(finding, rule, document))
    for symptom in symptoms if rule.changes else ():
        for remedy in system.remedies(spec, symptom):
            changed = {key: value for key, value in remedy.settings.items() if not _has(settings, key, value)}
            if any(key.rpartition(".")[2] in rule.changes for key in changed):
                return replace(cause, change=SettingChange(changed, remedy.cost))
    # A rule with its own advice never gets the system's general advice. Test ``rule.remedy`` for this, because
    # ``cause.remedy`` is empty if the cluster already follows the rule's advice.
    if rule.remedy:
        return cause
    advice = next(filter(None, (system.advice(spec, symptom) for symptom in symptoms[-1:])), None)
    return replace(cause, remedy=cause.remedy or advice)


def _has(settings: Mapping[str, str], key: str, value: object) -> bool:
    """Return whether the run already had ``key`` set to ``value``.

    ``settings`` may list a key twice: under its name in the cluster file (``postgresql.parameters.X``) and under
    its name in the program (``postgresql.X``). If both are listed, both must match.
    """
    names = (key, key.replace(".parameters.", "."))
    return {normalized_value(settings[name]) for name in names if name in settings} == {
        normalized_value(str(value))
    }


def _symptoms(finding: Finding, rule: CauseRule, document: RunDocument) -> Iterator[ObservedSymptom]:
    route = document.notes.get("route") or document.drill.get("route")
    drill = stored_drill({**document.drill, "route": route}, document.name, offline=True)
    wanted_failover = finding.name == "leader_changes" and finding.limit
    limit_s = finding.limit if finding.name == "outage" and isinstance(finding.limit, int | float) else None
    kinds = _NO_PRIMARY if wanted_failover else _KINDS.get(definition_of(finding.name).symptom, ())
    for kind in kinds:
        yield ObservedSymptom(kind=kind, drill=drill, causes=(rule.id,), rto_s=limit_s)
