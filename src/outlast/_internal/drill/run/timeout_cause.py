"""Explains a slow failover when the cluster manager's timeouts allow more downtime than the drill's limit does."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast._internal.base.config import ClusterSpec, load_drill
from outlast._internal.lab.interfaces.assessment import ObservedSymptom
from outlast._internal.lab.interfaces.base import OutageModel
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.checkers.causes.cause import Cause, SettingChange
from outlast._internal.results.history.assessment import FindingKind

TIMEOUTS_EXCEED_LIMIT: Final = "timeouts-exceed-limit"
"""The ID of the cause that ``timeout_cause`` returns.

That cause follows from the settings alone, so a cause that is found in the logs never replaces it.
"""


def timeout_cause(spec: ClusterSpec, model: OutageModel, limit_s: float) -> Cause:
    """Return the cause "the configured timeouts are too long for this downtime limit".

    The cause includes settings that would meet the limit, if the system can suggest any.
    """
    sentence = (
        f"{_deciding_setting(spec)} cannot meet the limit of {limit_s:g} s reliably, because a failover can then "
        f"take up to {model.outage_s:g} s ({model.reason})."
    )
    kind = system(spec.system)
    # If even the earliest possible detection of the failure exceeds the limit, the settings alone are to blame. The
    # limit would then be missed whether or not this machine was overloaded.
    is_certain = kind.knob is not None and kind.knob.rule_s(spec)[0] > limit_s
    cause = Cause(TIMEOUTS_EXCEED_LIMIT, sentence, permanent=is_certain)

    symptom = ObservedSymptom(
        kind=FindingKind.SLOW_RECOVERY, drill=load_drill("primary-power-off"), rto_s=limit_s
    )
    remedies = kind.remedies(spec, symptom)
    if not remedies:
        return replace(cause, remedy="Shorten the cluster manager's timeouts.")
    return replace(cause, change=SettingChange(remedies[0].settings, remedies[0].cost))


def _deciding_setting(spec: ClusterSpec) -> str:
    """Return the name and value of the timeout that decides how soon a failover starts, such as ``ttl: 30``.

    If that timeout is unknown, return a general phrase instead.
    """
    knob = system(spec.system).knob
    if knob is not None:
        key = knob.timing(spec, knob.steps[0])[0].partition("=")[0]
        name = key.rpartition(".")[2]
        if (value := knob.in_force(spec).get(name)) is not None:
            return f"{name}: {value}"
    return "The configured timeouts"
