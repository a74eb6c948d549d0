"""Applies the rules that name causes to a run: its system's ``causes.yaml``, PostgreSQL's and that of the proxies."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache
from importlib.resources import files
from typing import Final

from pydantic import TypeAdapter

from outlast.checkers.base import Finding
from outlast.checkers.causes.diagnosis import Diagnostician
from outlast.checkers.causes.rules import CauseFile, CauseRule
from outlast.clock import now_ns
from outlast.clusters.system_registry import system_names
from outlast.config.formats.yaml import parse_yaml
from outlast.config.traits import traits_of
from outlast.history.history import JSON, FaultRecord, History, Said
from outlast.history.store import RunDocument
from outlast.report.findings import CheckResult
from outlast.run.said import what_was_said
from outlast.systems.base import Cluster

_PROXIES: Final = ("haproxy", "pgbouncer", "pgpool")


@cache
def rules_of(system: str) -> tuple[CauseRule, ...]:
    """Return the rules for a system in the order in which they are tried; none for a system that Outlast lacks."""
    if system not in system_names():
        return ()
    own = _read("plugins", system)
    rules = own.rules
    if traits_of(system).has_servers:
        rules = (
            *_read("plugins", "postgres", "routes").rules,
            *rules,
            *_read("plugins", "postgres", "servers").rules,
        )
    advised = (replace(rule, remedy=own.remedies.get(rule.id, rule.remedy)) for rule in rules)
    return tuple(sorted(advised, key=lambda rule: rule.fallback))


def diagnostician_for(document: RunDocument) -> Diagnostician:
    """Return what names the causes of a run's findings."""
    settings = dict(_flattened(document.cluster)) | {"route": str(document.notes.get("route") or "")}
    return Diagnostician(rules_of(document.system), settings, dict(_kinds(document.cluster)))


def logged_lines(
    cluster: Cluster, start_ns: int, faults: Sequence[FaultRecord], waits: Sequence[Said] = ()
) -> tuple[Said, ...]:
    """Return the lines that a run's history keeps, from start_ns until now: the recovery is part of the run."""
    lines = what_was_said(cluster, start_ns, now_ns(), rules=rules_of(cluster.spec.system), faults=faults)
    return tuple(sorted([*lines, *waits], key=lambda line: line.at_ns))


def explained_again(
    stored: Mapping[str, JSON], history: History, document: RunDocument
) -> Mapping[str, JSON]:
    """Return a stored finding that cannot be judged again with its cause by today's rules."""
    result = CheckResult.from_document(stored)
    finding = Finding(
        result.name,
        result.verdict,
        result.summary,
        result.value,
        result.limit,
        result.anomalies,
        result.evidence,
    )
    cause = diagnostician_for(document).explained(finding, history).cause
    return {**stored, "cause": cause.to_document() if cause else None}


def _kinds(cluster: Mapping[str, JSON]) -> Iterator[tuple[str, str]]:
    for key in ("dcs", "services"):
        members = cluster.get(key)
        for member in members if isinstance(members, list) else ():
            if isinstance(member, dict):
                kind = "dcs" if key == "dcs" else str(member.get("kind"))
                yield str(member.get("name")), "proxy" if kind in _PROXIES else kind


def _read(*package: str) -> CauseFile:
    path = files("outlast").joinpath("/".join((*package, "causes.yaml")))
    if not path.is_file():
        return CauseFile()
    return TypeAdapter(CauseFile).validate_python(parse_yaml(path.read_text(encoding="utf-8"))[0])


def _flattened(settings: Mapping[str, JSON], prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yield each setting's dotted name and its value in lower case; a switch is ``on`` or ``off``."""
    for name, value in settings.items():
        if isinstance(value, dict):
            yield from _flattened(value, f"{prefix}{name}.")
        elif isinstance(value, bool):
            yield prefix + name, "on" if value else "off"
        elif value is not None:
            yield prefix + name, str(value).lower()
