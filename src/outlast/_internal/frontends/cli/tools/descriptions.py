"""Builds the JSON document that ``outlast show`` prints for a drill, fault, suite, preset, workload, check or rule."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from string import Formatter
from textwrap import dedent
from typing import Any

from outlast._internal.base.config import (
    ClusterSpec,
    DrillSpec,
    TimelineEntry,
    load_cluster,
    load_clusters,
    load_drill,
)
from outlast._internal.base.config.loader import DRILLS, PRESETS, load_drill_to_run
from outlast._internal.base.registry import default_system
from outlast._internal.base.secrets import redacted_value
from outlast._internal.drill.faults.base import with_defaults
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.faults.valid_targets import valid_targets
from outlast._internal.drill.run.checks import applied_limits, validate_checks
from outlast._internal.drill.run.manual_drill import BY_HAND, by_hand_drill
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.experiments.suites.definition import load_suite
from outlast._internal.frontends.cli.tools.catalogue import (
    ALERTS_DRILL,
    ALERTS_TITLE,
    BY_HAND_ABOUT,
    leading_comment,
    workload_about,
)
from outlast._internal.places.fault_places import offer_of
from outlast._internal.results.checkers.definition import LIMITS, Limit

Description = dict[str, Any]


def describe_drill(name: str) -> Description:
    """Describe a built-in drill or a drill file. Raises ConfigError for a drill that is invalid on any cluster."""
    command = shlex.join(["outlast", "drill", name])
    if name == ALERTS_DRILL:
        about = "Starts a cluster with monitoring and provokes each alert. Use --alerts to test your own rule file."
        return {"name": name, "title": ALERTS_TITLE, "about": about, "command": command}
    if name == BY_HAND:
        drill, comment = by_hand_drill(()), BY_HAND_ABOUT
    else:
        drill, comment = load_drill_to_run(name), leading_comment(DRILLS.get(name) or Path(name))
    validate_checks(drill)
    preset = drill.cluster.preset or default_system()
    spec = load_cluster(preset, needs=drill.cluster)
    return {
        "name": drill.name,
        "title": drill.title,
        "about": drill.description or comment,
        "suite": DRILLS[name].parent.name if name in DRILLS else None,
        "cluster": {"preset": preset, **_cluster(spec), "settings": redacted_value(drill.cluster.settings)},
        "route": drill.route,
        "needs": list(drill.needs),
        "workloads": [
            {
                "name": load.name,
                "clients": load.clients.follow,
                "pinned": load.clients.pinned,
                "rate_per_s": load.rate_per_s,
                "params": redacted_value(load.params),
            }
            for load in drill.workloads()
        ],
        "timeline": [_step(entry) for entry in drill.timeline],
        "duration_s": drill.duration_s,
        "until": drill.until,
        "limits": [_limit(drill, key, limit) for key, limit in applied_limits(drill).items()],
        "command": command,
    }


def _cluster(spec: ClusterSpec) -> Description:
    """Summarize a cluster. Its other settings are left out, because a user's file may hold passwords."""
    return {
        "system": spec.system,
        "nodes": [node.name for node in spec.nodes],
        "dcs": [member.name for member in spec.dcs],
        "services": [service.name for service in spec.services],
        "sync": spec.sync,
        "profile": spec.profile,
    }


def _step(entry: TimelineEntry) -> Description:
    kind = fault(entry.fault or entry.action or "")
    return {
        "at_s": entry.at_s,
        "every_s": entry.every_s,
        "fault": kind.name,
        "about": kind.about,
        "on": entry.on,
        "heal": entry.heal if kind.lasts or entry.heal != "end" else None,
        "params": redacted_value(with_defaults(kind, entry.params)),
    }


def _limit(drill: DrillSpec, name: str, limit: Limit | None) -> Description:
    definition = LIMITS[name]
    return {
        "name": name,
        "limit": limit,
        "direction": "at most" if limit == 0 and definition.zero_means_none else definition.direction,
        "text": "at most the time that the cluster's timeouts allow"
        if limit is None
        else definition.describe(limit),
        "is_default": name not in drill.checks,
        "about": definition.about,
    }


def describe_fault(name: str) -> Description:
    """Describe a fault with its parameters, targets and places."""
    kind = fault(name)
    return {
        "name": name,
        "about": kind.about,
        "lasts": kind.lasts,
        "params": [asdict(param) for param in kind.params],
        "targets": valid_targets(kind),
        "places": list(map(str, offer_of(kind).places)),
        "conditions": list(map(str, offer_of(kind).conditions)),
        "step": f"{{at: 5s, fault: {name}, on: {kind.on}{', heal: 20s' if kind.lasts else ''}}}",
        "command": f"outlast inject {name} --on {kind.on}",
    }


def describe_suite(name: str) -> Description:
    """Describe a suite with its tests."""
    suite = load_suite(name)
    tests = {
        **{check.name: check.title for check in suite.checks},
        **{drill: load_drill(drill).title for drill in suite.drills},
        **{case.name: case.title for case in suite.cases},
    }
    return {
        "name": name,
        "title": suite.title,
        "preset": suite.system,
        "settings": list(suite.settings),
        "tests": tests,
        "command": f"outlast suite {name}",
    }


def describe_preset(name: str) -> Description:
    """Describe a preset or a cluster file. Raises ConfigError."""
    clusters = [{"name": spec.name, **_cluster(spec)} for spec in load_clusters(name)]
    return {
        "name": name,
        "about": leading_comment(PRESETS.get(name) or Path(name)),
        "clusters": clusters,
        "command": shlex.join(["outlast", "up", name]),
    }


def describe_workload(name: str) -> Description:
    """Describe a workload with its parameters."""
    workload = WORKLOADS[name]
    cluster = workload.example_cluster and f"cluster: {workload.example_cluster}\n"
    return {
        "name": name,
        "about": workload_about(workload),
        "params": [
            {"name": each.name, "default": each.default, "expected": each.expected, "about": each.about}
            for each in workload.parameters
        ],
        "checkers": list(workload.checkers),
        "step": f"{cluster}workload: {{{name}: {workload.example_settings}}}",
    }


def describe_check(name: str) -> Description:
    """Describe a key of a drill's ``checks``."""
    limit = LIMITS[name]
    return {
        "name": name,
        "about": limit.about,
        "direction": limit.direction,
        "meaning": limit.meaning,
        "default": limit.default,
    }


def describe_rule(name: str) -> Description:
    """Describe one of the rules with which ``outlast assess`` reviews configuration files."""
    # Imported here, because only rule descriptions need the rule catalog.
    from outlast._internal.review.catalog import all_rules

    rule = all_rules()[name]
    texts = {
        key: _in_general(getattr(rule, key), rule.usual_words)
        for key in ("summary", "consequence", "correction", "cost")
    }
    described = {"name": name, "title": rule.title, "severity": rule.severity, **texts, "source": rule.source}
    if rule.settling_failure:
        described["settled_by"] = rule.settling_failure
    if example := rule.example:
        described |= {"files": example.files, "bad": dedent(example.bad), "good": dedent(example.good)}
    return described


def _in_general(text: str, usual: Mapping[str, str]) -> str:
    """Fill in the placeholders of a rule's message template, for display without a specific finding.

    ``usual`` holds typical values. A placeholder that it does not list is shown as its name in capitals.
    """
    parts = ((words, field or "") for words, field, _, _ in Formatter().parse(text))
    return "".join(words + usual.get(field, field.upper()) for words, field in parts)
