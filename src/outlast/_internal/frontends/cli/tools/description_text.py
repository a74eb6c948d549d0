"""Formats the descriptions that ``descriptions.py`` builds as text for the terminal."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from outlast._internal.base.wording import plural
from outlast._internal.frontends.cli.help_text import WholeWords
from outlast._internal.results.report.literal import literal

if TYPE_CHECKING:
    from outlast._internal.frontends.cli.tools.descriptions import Description

Rows = Iterable[tuple[str, str]]


def as_text(kind: str, described: Description) -> str:
    """Return a description as text, wrapped to between 60 and 110 columns to suit the terminal."""
    page = WholeWords(width=max(60, min(shutil.get_terminal_size().columns - 2, 110)))
    title = described.get("title")
    page.write_text(literal(f"{kind.capitalize()} {described['name']}{f': {title}' if title else ''}"))
    if about := described.get("about"):
        for paragraph in re.split(r" (?=Method: |Expected verdict: |Source: )", about):
            page.write_paragraph()
            with page.indentation():
                page.write_text(literal(paragraph))
    for heading, rows in _SECTIONS[kind](described).items():
        if shown := [(literal(term), literal(text)) for term, text in rows if text]:
            with page.section(heading):
                page.write_dl(shown)
    for heading, key in (
        ("In a drill file", "step"),
        ("To run it", "command"),
        ("Bad", "bad"),
        ("Good", "good"),
    ):
        if key in described:
            with page.section(heading):
                for line in (described[key] or "(without these lines)").strip("\n").split("\n"):
                    page.write(f"  {literal(line)}\n")  # never wrapped, so that users can copy the line
    return page.getvalue().rstrip("\n")


def _value(value: object) -> str:
    """Return a value as it is written in a file or after --set."""
    return value if isinstance(value, str) and value else json.dumps(value, ensure_ascii=False)


def _pairs(values: Mapping[str, object]) -> str:
    return ", ".join(f"{key}={_value(value)}" for key, value in values.items())


def _cluster(cluster: Description) -> Rows:
    for key in ("preset", "system", "nodes", "dcs", "services", "sync", "profile"):
        value = cluster.get(key) or ""
        yield key, ", ".join(value) if isinstance(value, list) else value
    yield "settings", _pairs(cluster.get("settings", {}))


def _load(load: Description) -> str:
    rate = load["rate_per_s"]
    parts = [
        plural(load["clients"], "client") + (" and one pinned to each node" if load["pinned"] else ""),
        "no rate limit" if rate is None else f"{rate:,g} operations per second",
        _pairs(load["params"]),
    ]
    return ", ".join(filter(None, parts))


def _step(step: Description) -> tuple[str, str]:
    healing: dict[Any, str] = {
        None: "",
        "after_failover": "healed after the failover",
        "end": "healed at the end",
        "never": "never healed",
    }
    heal, params = (
        step["heal"],
        _pairs({key: value for key, value in step["params"].items() if value not in (None, "")}),
    )
    parts = [
        step["fault"] + (f" on {step['on']}" if step["on"] else "") + (f" ({params})" if params else ""),
        f"repeated every {step['every_s']:g} s" if step["every_s"] else "",
        f"healed after {heal:g} s" if isinstance(heal, float) else healing[heal],
    ]
    return f"at {step['at_s']:g} s", ", ".join(filter(None, parts))


def _drill(drill: Description) -> dict[str, Rows]:
    if "timeline" not in drill:
        return {}
    end = f"{drill['duration_s']:g} s"
    end = f"when the cluster has recovered, or at {end}" if drill["until"] == "recovered" else f"at {end}"
    return {
        "Cluster (change it with --system, --profile or --set)": [
            *_cluster(drill["cluster"]),
            ("route", drill["route"] or ""),
            ("requires", ", ".join(drill["needs"])),
        ],
        "Workload": [(load["name"], _load(load)) for load in drill["workloads"]],
        "Timeline": [*map(_step, drill["timeline"]), ("ends", end)],
        "Limits (change one with --set checks.NAME=VALUE)": [
            (limit["name"], f"{limit['text']} ({limit['about']})") for limit in drill["limits"]
        ],
    }


def _parameters(params: Iterable[Description]) -> Rows:
    for param in params:
        default = (
            "" if param["default"] in (None, "") else f"{_value(param['default'])} {param.get('unit', '')}"
        )
        notes = (param.get("expected"), default and f"default: {default.strip().replace(' %', '%')}")
        noted = "; ".join(filter(None, notes))
        yield param["name"], f"{param['about']} [{noted or 'optional'}]".strip()


def _fault(fault: Description) -> dict[str, Rows]:
    return {
        "Behavior": [
            ("duration", "lasts until it is healed" if fault["lasts"] else "happens once"),
            ("places", "; ".join([", ".join(fault["places"]), *fault["conditions"]])),
        ],
        "Parameters (--set NAME=VALUE)": _parameters(fault["params"]),
        "Targets (--on TARGET), if the cluster has them": fault["targets"].items(),
    }


def _suite(suite: Description) -> dict[str, Rows]:
    return {
        "Cluster": [("preset", suite["preset"] or ""), ("settings", ", ".join(suite["settings"]))],
        "Tests": [(name, title or "(no title)") for name, title in suite["tests"].items()],
    }


def _preset(preset: Description) -> dict[str, Rows]:
    return {f"Cluster {literal(cluster['name'])}": _cluster(cluster) for cluster in preset["clusters"]}


def _workload(workload: Description) -> dict[str, Rows]:
    return {
        "Parameters": _parameters(workload["params"]),
        "Verdict": [("checks", ", ".join(workload["checkers"]))],
    }


def _check(check: Description) -> dict[str, Rows]:
    default = "" if check["default"] is None else _value(check["default"])
    return {"Limit (--set checks.NAME=VALUE)": [("value", check["meaning"]), ("default", default)]}


def _rule(rule: Description) -> dict[str, Rows]:
    keys = {
        "reports": "summary",
        "why": "consequence",
        "fix": "correction",
        "cost": "cost",
        "source": "source",
    }
    rows = [(term, rule[key]) for term, key in keys.items()]
    ignore = f"--ignore {rule['name']}"
    if "bad" in rule:
        ignore += f", or the comment '# outlast: ignore {rule['name']}'"
    return {
        rule["severity"].capitalize(): [
            *rows,
            ("settled by", rule.get("settled_by", "")),
            ("to ignore it", ignore),
            ("example in", rule.get("files", "")),
        ]
    }


_SECTIONS = {
    "drill": _drill,
    "fault": _fault,
    "suite": _suite,
    "preset": _preset,
    "workload": _workload,
    "check": _check,
    "rule": _rule,
}
