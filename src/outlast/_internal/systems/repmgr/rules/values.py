"""Review rules for settings that make repmgr reject repmgr.conf. Settings that Outlast does not know are skipped."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.unknown import is_known, skipping_unknown
from outlast._internal.deployment.model.conf_files import is_whole, literal_assignments
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.repmgr import RepmgrNode
from outlast._internal.deployment.model.repmgr_values import LEAST, REQUIRED, objection
from outlast._internal.deployment.services import HostService
from outlast._internal.review.comparing import misspelt
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.subjects import each_repmgr

_REFUSED: Final = "repmgr refuses the file, so repmgrd does not start."
_VARIABLE: Final = re.compile(r"[A-Z][A-Z0-9_]+")
"""Matches a placeholder value such as NODE_ID, which a script may replace before repmgr reads the file."""


def _since_release_4(deployment: Deployment) -> Iterator[tuple[HostService, RepmgrNode]]:
    for service, node in zip(deployment.configured("repmgrd"), deployment.repmgr_nodes, strict=True):
        if not node.is_before_4:
            yield service, node


def _lacks(node: RepmgrNode, key: str) -> bool:
    """Return whether repmgr treats a setting as missing.

    A text setting with an empty value counts as missing. An integer setting with an empty value does not, because
    repmgr reads it as 0.
    """
    return not node[key] if key in LEAST or not is_known(node[key]) else not node[key].text


@ReviewRule(
    name="repmgr-missing-key",
    title="A setting that repmgr needs is missing",
    severity="error",
    summary="{key} is {value}",
    consequence=_REFUSED,
    correction="Set it. repmgr has no default for it.",
    source='repmgr -f FILE node service --list-actions: "required parameter was not found"',
    example=RuleExample(
        cluster="repmgr",
        files="repmgr2.conf",
        bad="# data_directory='/srv/data'",
        good="data_directory='/srv/data'",
    ),
)
def check_required_keys(deployment: Deployment) -> Iterator[Problem]:
    """Report required settings that are missing from repmgr.conf.

    The problem is uncertain if the file looks like a template that a script completes: it has placeholders,
    or it lacks several required settings and the repmgr version is unknown.
    """
    for service, node in _since_release_4(deployment):
        if not is_whole(service.host, "repmgr", service.config):
            continue
        mistyped = {problem.words["right"] for problem in misspelt(node.settings, REQUIRED)}
        missing = [key for key in REQUIRED if _lacks(node, key) and key not in mistyped]
        is_template = not all(is_known(node[key]) for key in REQUIRED)
        is_certain = not is_template and (len(missing) == 1 or bool(node.version))
        for key in missing:
            yield Problem(node[key], is_certain=is_certain)


@ReviewRule(
    name="repmgr-invalid-value",
    title="A setting of repmgr has an invalid value",
    severity="error",
    summary="{key} is {value}, which repmgr does not accept",
    consequence=_REFUSED,
    correction="Use {expected}.",
    source="repmgr -f FILE node service --list-actions refuses the file; repmgr's configdata.c",
    example=RuleExample(
        cluster="repmgr",
        files="repmgr2.conf",
        bad="monitoring_history=enabled",
        good="monitoring_history=true",
    ),
)
def check_values(deployment: Deployment) -> Iterator[Problem]:
    """Report values that repmgr rejects. It rejects an invalid line even if a later line overrides the setting.

    repmgr 4 accepted 0 for more settings than repmgr 5 does. A value of 0 is therefore only an uncertain problem,
    unless repmgr is known to be release 5 or later. This does not apply to ``node_id``.
    """
    for service, node in _since_release_4(deployment):
        for at in literal_assignments(service.host, "repmgr", service.config):
            if expected := objection(at.key, at.text):
                may_be_old = at.text == "0" and at.key != "node_id" and not node.is_since_5
                is_certain = not may_be_old and not _VARIABLE.fullmatch(at.text)
                yield Problem(at, {"expected": expected}, is_certain=is_certain)


@ReviewRule(
    name="repmgr-limits-disagree",
    title="Two limits of repmgr contradict each other",
    severity="error",
    summary="{upper} is {high}, but must be {relation} {lower}, which is {low}",
    consequence=_REFUSED,
    correction="Raise {upper}, or lower {lower}.",
    source="repmgr -f FILE node service --list-actions refuses the file",
    example=RuleExample(
        cluster="repmgr", files="repmgr2.conf", bad="node_rejoin_timeout=90", good="node_rejoin_timeout=60"
    ),
)
def check_limits(deployment: Deployment) -> Iterator[Problem]:
    """Report pairs of limits that are in the wrong order. A limit that is not set has its default value.

    Each entry of ``pairs`` holds the lower setting, the upper setting, and the minimum difference between
    them.
    """
    pairs = (
        ("node_rejoin_timeout", "standby_reconnect_timeout", 0),
        ("archive_ready_warning", "archive_ready_critical", 1),
        ("replication_lag_warning", "replication_lag_critical", 1),
    )
    for service, node in _since_release_4(deployment):
        with skipping_unknown:
            for lower, upper, distance in pairs:
                low, high = node.number(lower), node.number(upper)
                if high - low >= distance or any(objection(key, node.value(key)) for key in (lower, upper)):
                    continue
                relation = "more than" if distance else "at least"
                words = {"lower": lower, "low": low, "upper": upper, "high": high, "relation": relation}
                is_certain = is_whole(service.host, "repmgr", service.config)
                yield Problem(node[upper] or node[lower], words, is_certain=is_certain)


@ReviewRule(
    name="repmgr-conninfo-keyword",
    title="conninfo has a misspelt keyword",
    severity="error",
    summary="conninfo has the keyword {wrong}, which libpq does not know",
    consequence=_REFUSED,
    correction="{step}",
    source='repmgr -f FILE node service --list-actions: "invalid connection option"',
    example=RuleExample(
        cluster="repmgr", files="repmgr2.conf", bad="connection_timeout=2", good="connect_timeout=2"
    ),
)
@each_repmgr
def check_keywords(node: RepmgrNode) -> Iterator[Problem]:
    """Report ``conninfo`` keywords that look like misspellings of libpq keywords.

    A keyword that resembles no known keyword is not reported, because a newer libpq may support it.
    """
    at = node["conninfo"]
    for wrong, right in node.misspelt_keywords.items():
        if right in node.connection:
            yield Problem(at, {"wrong": wrong, "step": f"Remove it, because {right} is set already."})
        else:
            fix = at.substitute(rf"\b{re.escape(wrong)}(?=\s*=)", right)
            yield Problem(at, {"wrong": wrong, "step": f"Rename it to {right}."}, fix)
