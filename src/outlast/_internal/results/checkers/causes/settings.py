"""Evaluates the conditions, advice and timers of a ``CauseRule`` against the settings of a run.

A ``CauseRule`` recognises one known cause of a failed check.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.base.wording import joined
from outlast._internal.results.checkers.causes.rule_parts import RemedyPart
from outlast._internal.results.history.rule_settings import ON_HOST

_UNIT_S: Final = {"": 1, "us": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "min": 60, "h": 3600, "d": 86400}
_AMOUNT: Final = re.compile(rf"(-?\d+(?:\.\d+)?) ?({'|'.join(_UNIT_S)})")


def value_of(key: str, settings: Mapping[str, str]) -> str | None:
    """Return a setting's value, or None.

    If ``key`` lists several names separated by ``|``, use the first that is set.
    """
    return next((settings[name] for name in key.split("|") if name in settings), None)


def has_settings(wanted: Mapping[str, re.Pattern[str]], settings: Mapping[str, str]) -> bool:
    """Return whether every setting matches its pattern. An unset setting is the empty string."""
    return all(pattern.fullmatch(value_of(key, settings) or "") for key, pattern in wanted.items())


def settings_to_advise(
    remedy: str | Sequence[RemedyPart] | None, settings: Mapping[str, str], node: str
) -> Mapping[str, str]:
    """Give one value to each setting that differs between hosts.

    That is the value on ``node``, which has the symptom. For a setting that ``node`` does not have, such as a proxy's,
    it is the value on the host to which most of the advice applies.
    """
    by_host: dict[str, dict[str, str]] = {}
    on_any_host = dict(settings)
    for key, value in settings.items():
        name, _, host = key.partition(ON_HOST)
        if host:
            by_host.setdefault(host, {})[name] = on_any_host[name] = value
    if not by_host or remedy is None or isinstance(remedy, str):
        return settings
    choices = (on_any_host | own | by_host.get(node, {}) for own in by_host.values())
    return max(choices, key=lambda choice: len(_applicable(remedy, choice, is_complete=True)[0]))


def remedy_text(
    remedy: str | Sequence[RemedyPart] | None, settings: Mapping[str, str], *, is_complete: bool
) -> str | None:
    """Return the advice that the cluster does not follow yet, or None.

    Args:
        remedy: The advice of the rule that diagnosed a failure. It is either plain text, which is returned
            unchanged, or pieces that each apply only with certain settings.
        settings: The run's settings.
        is_complete: True if a key that ``settings`` lacks is known to be unset, and False if its value is unknown.
            Pieces of advice that depend on unknown values may be alternatives that contradict each other. Only the
            first such piece is returned, with a caveat.
    """
    if remedy is None or isinstance(remedy, str):
        return remedy
    pieces, caveat = _applicable(remedy, settings, is_complete=is_complete)
    return " ".join(advice.text for advice in pieces) + caveat or None


def risk_text(
    remedy: str | Sequence[RemedyPart] | None, settings: Mapping[str, str], *, is_complete: bool
) -> str | None:
    """Return the risks of the advice that ``remedy_text`` gives, or None."""
    if remedy is None or isinstance(remedy, str):
        return None
    pieces, _ = _applicable(remedy, settings, is_complete=is_complete)
    return (
        " ".join(dict.fromkeys(advice.risk for advice in pieces if advice.risk not in ("", "none"))) or None
    )


def moves_of(
    remedy: str | Sequence[RemedyPart] | None, settings: Mapping[str, str], *, is_complete: bool
) -> dict[str, str]:
    """Map each setting that the advice from ``remedy_text`` raises or lowers to "raise" or "lower"."""
    if remedy is None or isinstance(remedy, str):
        return {}
    pieces, _ = _applicable(remedy, settings, is_complete=is_complete)
    raised = {name: "raise" for advice in pieces for name in advice.raises}
    return raised | {name: "lower" for advice in pieces for name in advice.lowers}


def _applicable(
    remedy: Sequence[RemedyPart], settings: Mapping[str, str], *, is_complete: bool
) -> tuple[list[RemedyPart], str]:
    pieces, caveat = [], ""
    for advice in remedy:
        values = {key: value_of(key, settings) for key in (*advice.settings, *advice.unless)}
        unknown = [key for key, value in values.items() if value is None and not is_complete]
        applies = all(
            key in unknown or bool(pattern.fullmatch(values[key] or "")) == wanted
            for conditions, wanted in ((advice.settings, True), (advice.unless, False))
            for key, pattern in conditions.items()
        )
        if applies and not (unknown and caveat):
            pieces.append(advice)
            if unknown:
                names = joined([key.partition("|")[0] for key in unknown])
                caveat = f" Outlast could not read {names}, so check whether this is already configured."
    return pieces, caveat


def timer_s(formula: str, settings: Mapping[str, str]) -> float:
    """Evaluate a timer formula, which is a sum of products of settings and numbers.

    Return 0 if a setting is unknown.
    """
    total_s = 0.0
    for term in formula.split(" + "):
        amounts = [_AMOUNT.fullmatch(value_of(factor, settings) or factor) for factor in term.split(" * ")]
        if not all(amounts):
            return 0.0
        total_s += math.prod(float(amount[1]) * _UNIT_S[amount[2]] for amount in amounts if amount)
    return total_s
