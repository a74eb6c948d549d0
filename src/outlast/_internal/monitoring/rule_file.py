"""Reads and validates a user's Prometheus rule file, and adapts it for the alerts drill."""

from __future__ import annotations

import json
import re
import subprocess
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.config.document import Document, read_document
from outlast._internal.base.errors import ConfigError
from outlast._internal.lab.interfaces.programs import missing, program
from outlast._internal.monitoring.exporter.alert_log import OWN_LABEL
from outlast._internal.monitoring.promql import PromqlError, selectors

FOR_MAX_S: Final = 5.0
"""The cap on ``for`` and ``query_offset`` during the drill, in seconds, so that alerts do not take minutes to fire."""

CHECK_TIMEOUT_S: Final = 20.0
_UNITS_S: Final = {
    "ms": 0.001,
    "s": 1.0,
    "m": 60.0,
    "h": 3600.0,
    "d": 86400.0,
    "w": 604800.0,
    "y": 31536000.0,
}
_DURATION: Final = re.compile(r"(?:[0-9]+(?:ms|[smhdwy]))+|0")
_GROUP_KEYS: Final = (
    "name",
    "interval",
    "limit",
    "rules",
    "labels",
    "query_offset",
    "partial_response_strategy",
)
_RULE_KEYS: Final = ("alert", "record", "expr", "for", "keep_firing_for", "labels", "annotations")


@dataclass(frozen=True, slots=True)
class OwnRule:
    """One of the user's rules.

    Attributes:
        name: The name of the alert or of the recorded series.
        for_s: The ``for`` duration in the user's file.
    """

    name: str
    is_alert: bool
    expr: str
    for_s: float
    label: str = "own"
    """The value of ``OWN_LABEL`` in the rule's alerts. It differs between rules that have the same name."""

    @property
    def drilled_for_s(self) -> float:
        """The ``for`` duration that the drill uses."""
        return min(self.for_s, FOR_MAX_S)


@dataclass(frozen=True, slots=True)
class RuleFile:
    """A user's rule file.

    Attributes:
        rules: The file's rules, in order.
        drilled: The text of the rewritten file that Prometheus loads during the drill.
    """

    path: str
    rules: tuple[OwnRule, ...]
    drilled: str


def read_rule_file(path: str) -> RuleFile:
    """Read a Prometheus rule file. Raises ConfigError with the file, key and line of a problem."""
    document = read_document(Path(path))
    groups = document.data.get("groups")
    if not isinstance(groups, list) or not groups:
        raise document.error(
            "not a Prometheus rule file: no rule groups found",
            ("groups",),
            hint="use this format: groups: [{name: mine, rules: [{alert: A, expr: up == 0}]}]",
        )
    rules: list[OwnRule] = []
    drilled: list[dict[str, object]] = []
    seen: Counter[str] = Counter()
    for number, group in enumerate(groups):
        group_rules = _rules_of(document, group, number, seen)
        rules += [rule for rule, _text in group_rules]
        settings = _group_settings(document, group, number)
        drilled.append({"name": f"own-{number}", **settings, "rules": [text for _rule, text in group_rules]})
    if not any(rule.is_alert for rule in rules):
        raise document.error("the file contains no alerting rules", ("groups",))
    _check_by_promtool(path)
    return RuleFile(path, tuple(rules), json.dumps({"groups": drilled}, indent=1))


def _group_settings(document: Document, group: object, number: int) -> dict[str, object]:
    """Return a group's settings for the drill. They omit ``interval``, so that rules are evaluated every second."""
    assert isinstance(group, Mapping)  # ``_rules_of`` has verified it
    settings: dict[str, object] = {key: group[key] for key in ("labels", "limit") if key in group}
    if (offset := group.get("query_offset")) is not None:
        try:
            settings["query_offset"] = _duration_text(min(_duration_s(offset), FOR_MAX_S))
        except ValueError as error:
            raise document.error(str(error), ("groups", number, "query_offset")) from error
    return settings


def _rules_of(
    document: Document, group: object, number: int, seen: Counter[str]
) -> list[tuple[OwnRule, dict[str, object]]]:
    """Return a group's rules, each with the rewritten form that Prometheus loads.

    Args:
        seen: How many of the file's rules so far have each name. This group's rules are added to it.
    """
    place = ("groups", number)
    if not isinstance(group, Mapping):
        raise document.error("expected a mapping with the keys name and rules", place)
    for key in group:
        if key not in _GROUP_KEYS:
            raise document.error(
                f"unknown key {key} in a rule group", (*place, key), hint=", ".join(_GROUP_KEYS)
            )
    if not isinstance(group.get("name"), str):
        raise document.error("the group has no name", place)
    rules = group.get("rules")
    if not isinstance(rules, list) or not rules:
        raise document.error(f"the group {group['name']} has no rules", (*place, "rules"))
    return [_rule(document, rule, (*place, "rules", index), seen) for index, rule in enumerate(rules)]


def _rule(
    document: Document, rule: object, place: tuple[str | int, ...], seen: Counter[str]
) -> tuple[OwnRule, dict[str, object]]:
    if not isinstance(rule, Mapping):
        raise document.error("expected a mapping with the keys alert and expr", place)
    for key in rule:
        if key not in _RULE_KEYS:
            raise document.error(f"unknown key {key} in a rule", (*place, key), hint=", ".join(_RULE_KEYS))
    names = [key for key in ("alert", "record") if isinstance(rule.get(key), str) and rule[key]]
    if len(names) != 1:
        raise document.error("a rule must set exactly one of alert and record", place)
    expr = rule.get("expr")
    if isinstance(expr, int | float) and not isinstance(expr, bool):
        expr = f"{expr}"
    if not isinstance(expr, str) or not expr.strip():
        raise document.error(f"rule {rule[names[0]]} has no expr", (*place, "expr"))
    try:
        selectors(expr)
        for_s = _duration_s(rule.get("for", "0"))
    except PromqlError as error:
        raise document.error(f"{rule[names[0]]}: {error}", (*place, "expr")) from error
    except ValueError as error:
        raise document.error(f"{rule[names[0]]}: {error}", (*place, "for")) from error
    for key in ("labels", "annotations"):
        if not isinstance(rule.get(key, {}), Mapping):
            raise document.error(f"{key} must be a mapping", (*place, key))
    name = str(rule[names[0]])
    seen[name] += 1
    label = "own" if seen[name] == 1 else f"own-{seen[name]}"
    made = OwnRule(name, names[0] == "alert", expr, for_s, label)
    text: dict[str, object] = {key: rule[key] for key in (names[0], "labels", "annotations") if key in rule}
    text["expr"] = expr
    if made.is_alert:
        labels = rule.get("labels") or {}
        assert isinstance(labels, Mapping)
        text |= {"for": _duration_text(made.drilled_for_s), "labels": {**labels, OWN_LABEL: label}}
    return made, text


def _duration_s(value: object) -> float:
    """Convert a Prometheus duration such as ``1h30m`` to seconds. Raises ValueError."""
    text = str(value).strip()
    if not _DURATION.fullmatch(text):
        raise ValueError(f"{text[:40]!r} is not a duration; expected a value such as 30s, 5m or 1h30m")
    return sum(int(number) * _UNITS_S[unit] for number, unit in re.findall(r"([0-9]+)(ms|[smhdwy])", text))


def _duration_text(seconds: float) -> str:
    """Format a duration for Prometheus, which accepts no fractions."""
    milliseconds = round(seconds * 1000)
    return f"{milliseconds}ms" if milliseconds % 1000 else f"{milliseconds // 1000}s"


def _check_by_promtool(path: str) -> None:
    """Validate the file with promtool, if it is installed. Raises ConfigError with promtool's message."""
    if missing("promtool"):
        return
    done = subprocess.run(
        [program("promtool"), "check", "rules", path],
        capture_output=True,
        text=True,
        errors="replace",
        check=False,
        timeout=CHECK_TIMEOUT_S,
    )
    if done.returncode != 0:
        said = [line.strip() for line in (done.stdout + done.stderr).splitlines() if line.strip()]
        message = next((line for line in reversed(said) if "rror" in line or "could not" in line), said[-1])
        raise ConfigError(
            f"Prometheus rejects this rule file: {message.removeprefix(f'{path}: ')}", file=path
        )
