"""Every pattern of every rule matches a line that the real program writes."""

from __future__ import annotations

import string
from collections.abc import Iterator
from pathlib import Path
from typing import Any, cast

import pytest

import outlast
from outlast._internal.base.config.formats.yaml import parse_yaml
from outlast._internal.drill.run.cause_rules import _read
from outlast._internal.results.checkers.causes.rules import LinePattern

SAMPLES = cast("dict[str, Any]", parse_yaml(Path(__file__).with_name("log_lines.yaml").read_text("utf-8"))[0])
FILES = {path.parent.name: _read(path) for path in sorted(Path(outlast.__file__).parent.rglob("causes.yaml"))}
GIVEN_VALUES = {"node", "outcome", "host", "entry", "stale_node", "backend_host"}


def named_patterns() -> Iterator[tuple[str, tuple[LinePattern, ...]]]:
    for plugin, file in FILES.items():
        for rule in file.rules:
            yield f"{plugin}/{rule.id}", rule.patterns
        for reason in file.standbys:
            yield f"{plugin}/standby/{reason.id}", (*reason.when, *reason.unless)
        for step, pattern in file.steps.items():
            yield f"{plugin}/step/{step}", (pattern,)


def lines_of(log: str) -> list[str]:
    return [line for origin in ("recorded", "from_source") for line in SAMPLES[origin].get(log, ())]


RULES = list(named_patterns())


@pytest.mark.parametrize("plugin", FILES)
def test_no_file_is_skipped_as_invalid(plugin: str) -> None:
    assert FILES[plugin].rules


@pytest.mark.parametrize("patterns", [patterns for _, patterns in RULES], ids=[name for name, _ in RULES])
def test_every_pattern_of_a_rule_matches_a_sample(patterns: tuple[LinePattern, ...]) -> None:
    unmatched = [
        f"{pattern.log}: {pattern.match.pattern}"
        for pattern in patterns
        if not any(map(pattern.match.search, lines_of(pattern.log)))
    ]
    assert not unmatched, "add a line from a real run to log_lines.yaml"


def test_no_risk_has_a_placeholder_because_risks_are_printed_as_they_are() -> None:
    remedies = [rule.remedy for file in FILES.values() for rule in file.rules]
    remedies += [remedy for file in FILES.values() for remedy in file.remedies.values()]
    risks = [advice.risk for remedy in remedies if isinstance(remedy, tuple) for advice in remedy]
    assert risks
    assert [risk for risk in risks if "{" in risk] == []


def test_every_sample_is_matched_by_a_pattern() -> None:
    patterns = [pattern for _, patterns in RULES for pattern in patterns]
    unused = [
        line
        for log in {*SAMPLES["recorded"], *SAMPLES["from_source"]}
        for line in lines_of(log)
        if not any(pattern.log == log and pattern.match.search(line) for pattern in patterns)
    ]
    assert not unused


@pytest.mark.parametrize("plugin", FILES)
def test_a_standbys_reason_uses_only_values_that_its_patterns_capture(plugin: str) -> None:
    for rule in FILES[plugin].standbys:
        known = GIVEN_VALUES.union(*(pattern.match.groupindex for pattern in rule.when))
        used = {name for _, name, _, _ in string.Formatter().parse(rule.reason) if name is not None}
        assert used <= known, rule.id
