"""Names the cause of each failed check of a run, using a system's log rules: patterns that recognise known causes."""

from __future__ import annotations

import logging
import re
from collections import ChainMap, Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Final

from pydantic import ValidationError

import outlast
from outlast._internal.base.clock import now_ns
from outlast._internal.base.config.document import read_document
from outlast._internal.base.config.stored import stored_cluster
from outlast._internal.base.config.traits import traits_of
from outlast._internal.base.config.validate import adapter_for
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.secrets import redacted_log
from outlast._internal.drill.run.differences import rendered_cluster
from outlast._internal.drill.run.log_excerpts import notable_log_lines
from outlast._internal.drill.run.setting_changes import with_setting_change
from outlast._internal.drill.run.stored_configuration import known_secrets
from outlast._internal.drill.run.timeout_cause import TIMEOUTS_EXCEED_LIMIT
from outlast._internal.lab.interfaces.base import Cluster, Role
from outlast._internal.lab.interfaces.hooks import HasRunNotes
from outlast._internal.lab.interfaces.registry import SYSTEMS
from outlast._internal.lab.interfaces.service import SERVICES
from outlast._internal.results.checkers.base import Finding
from outlast._internal.results.checkers.causes.diagnosis import Diagnostician
from outlast._internal.results.checkers.causes.rule_parts import StandbyRule
from outlast._internal.results.checkers.causes.rules import CauseFile, CauseRule, LinePattern
from outlast._internal.results.history.cluster_logs import LOG_RULES
from outlast._internal.results.history.history import FaultRecord, History, LogExcerpt
from outlast._internal.results.history.log_summary import stored_summary
from outlast._internal.results.history.rule_settings import RULE_SETTINGS
from outlast._internal.results.history.store import RunDocument
from outlast._internal.results.report.findings import CheckResult

_SWITCHES: Final = {"true": "on", "yes": "on", "false": "off", "no": "off"}


@cache
def _files_of(system: str) -> tuple[CauseFile, ...]:
    return tuple(map(_read, SYSTEMS[system].log_rules())) if system in SYSTEMS else ()


@cache
def rules_of(system: str) -> tuple[CauseRule, ...]:
    """Return a system's log rules in the order in which they are tried, or () for an unknown system."""
    files = _files_of(system)
    remedies = ChainMap(*(dict(file.remedies) for file in files))
    changes = ChainMap(*(dict(file.changes) for file in files))
    advised = (
        replace(rule, remedy=remedies.get(rule.id, rule.remedy), changes=changes.get(rule.id, rule.changes))
        for file in files
        for rule in file.rules
    )
    return tuple(sorted(advised, key=lambda rule: rule.fallback))


def diagnostician_for(document: RunDocument) -> Diagnostician:
    """Return a ``Diagnostician`` that uses a run's log rules and settings to name the causes of its findings."""
    system = _logging_system(document.system, document.notes)
    settings, is_complete = _settings(document)
    noted = document.notes.get(RULE_SETTINGS)
    return Diagnostician(
        rules_of(system),
        settings
        | dict(_flattened({"route": document.notes.get("route") or "", "version": dict(document.versions)}))
        | dict(_flattened(noted if isinstance(noted, dict) else {}))
        | _layout(document),
        dict(_kinds(document.cluster)),
        lambda finding, rule: with_setting_change(finding, rule, document, settings),
        _steps_of(system),
        is_complete,
        _standby_rules_of(system),
        stored_summary(document.notes),
    )


def _layout(document: RunDocument) -> dict[str, str]:
    return SYSTEMS[document.system].describe_hosts(document.cluster) if document.system in SYSTEMS else {}


def _settings(document: RunDocument) -> tuple[dict[str, str], bool]:
    """Return a run's flattened settings, including its programs' defaults, and whether the settings are complete."""
    settings = dict(_flattened(document.cluster))
    counts = Counter(
        f"count.{member.get('kind', key)}"
        for key in ("nodes", "dcs", "services")
        for member in _members(document.cluster, key)
    )
    settings |= _flattened(dict(counts))
    if document.system not in SYSTEMS or traits_of(document.system).runs_user_files:
        # If the system is not installed or runs the user's own configuration files, only the synchronous mode and
        # the member counts are known. The value "off" is dropped, because an unknown synchronous mode is also
        # stored as "off".
        known = ("sync", "count.nodes", *(["count.dcs"] if document.system in SYSTEMS else []))
        return {name: settings[name] for name in known if settings.get(name, "off") != "off"}, False
    try:
        spec = stored_cluster(document.cluster, document.name)
        for program in rendered_cluster(spec, [service.name for service in spec.services]):
            values = {**program.table.defaults, **program.values}
            settings |= _flattened(values, f"{program.table.program.lower()}.")
    except Exception as error:  # noqa: BLE001 - a stored run is also checked where its programs are not installed
        logging.getLogger("outlast.run.cause_rules").debug(
            "cannot render the settings of %s: %r", document.name, error
        )
        return settings, False
    return settings, True


def logged_lines(
    cluster: Cluster,
    start_ns: int,
    faults: Sequence[FaultRecord],
    waits: Sequence[LogExcerpt] = (),
    notes: Mapping[str, JSON] | None = None,
) -> tuple[LogExcerpt, ...]:
    """Return the log lines to store in a run's history, with secrets redacted.

    The lines span from ``start_ns`` until now, because the recovery is part of the run.

    Args:
        waits: Lines that describe what the nodes' processes were waiting for, from ``ProcessWatch``. They are
            merged with the log lines.
        notes: The run's notes, which may select the log rules of another system.
    """
    system = _logging_system(cluster.spec.system, notes or {})
    patterns = list(_steps_of(system).values())
    for rule in _standby_rules_of(system):
        patterns += [*rule.when, *rule.unless]
    rules = [*rules_of(system), CauseRule("steps-and-standbys", (), "", tuple(patterns))]
    lines = notable_log_lines(cluster, start_ns, now_ns(), rules=rules, faults=faults)
    secrets = known_secrets(cluster)
    kept = (replace(line, text=redacted_log(line.text, secrets)) for line in (*lines, *waits))
    return tuple(sorted(kept, key=lambda line: line.at_ns))


def refusal_patterns(cluster: Cluster) -> list[re.Pattern[str]]:
    """Return the patterns of the lines in which a cluster's manager logs why it does not promote a standby."""
    notes = cluster.run_notes if isinstance(cluster, HasRunNotes) else {}
    rules = _standby_rules_of(_logging_system(cluster.spec.system, notes))
    return [line.match for rule in rules for line in rule.when if line.log != "fault"]


def explained_again(
    stored: Mapping[str, JSON], history: History, document: RunDocument
) -> Mapping[str, JSON]:
    """Apply the current log rules to a stored finding whose check cannot be repeated, and update its cause."""
    result = CheckResult.from_document(stored)
    if result.cause is not None and result.cause.rule == TIMEOUTS_EXCEED_LIMIT:
        return stored
    finding = Finding(
        result.name,
        result.verdict,
        result.summary,
        result.value,
        result.limit,
        result.anomalies,
        result.evidence,
        obstacle=result.obstacle,
    )
    cause = diagnostician_for(document).explained(finding, history).cause
    return {**stored, "cause": cause.to_document() if cause else None}


def _logging_system(system: str, notes: Mapping[str, JSON]) -> str:
    return str(notes.get(LOG_RULES) or system)


def _steps_of(system: str) -> dict[str, LinePattern]:
    return {step: line for file in reversed(_files_of(system)) for step, line in file.steps.items()}


def _standby_rules_of(system: str) -> tuple[StandbyRule, ...]:
    return tuple(rule for file in _files_of(system) for rule in file.standbys)


def _members(cluster: Mapping[str, JSON], key: str) -> list[dict[str, JSON]]:
    members = cluster.get(key)
    return [member for member in members if isinstance(member, dict)] if isinstance(members, list) else []


def _kinds(cluster: Mapping[str, JSON]) -> Iterator[tuple[str, str]]:
    for key in ("dcs", "services"):
        for member in _members(cluster, key):
            kind = "dcs" if key == "dcs" else str(member.get("kind"))
            is_proxy = key == "services" and kind in SERVICES and SERVICES[kind].role is Role.BALANCER
            yield str(member.get("name")), "proxy" if is_proxy else kind


def _data(path: Path) -> object:
    """Parse a rule file.

    Every run reads the built-in rules, so they are parsed with libyaml, which is eight times as fast as the usual
    parser. Other rule files use the usual parser, because libyaml implements only YAML 1.1.
    """
    import yaml  # type: ignore[import-untyped]  # comes with Patroni

    if yaml.__with_libyaml__ and path.is_relative_to(Path(outlast.__file__).parent):
        return yaml.load(path.read_bytes(), yaml.CSafeLoader)
    return read_document(path).data


def _read(path: Path) -> CauseFile:
    """Return the rules in a file.

    An invalid file is skipped with a warning, because a run can be checked without rules.
    """
    try:
        return adapter_for(CauseFile).validate_python(_data(path))
    except ConfigError as error:
        problem = error.message
    except ValidationError as error:
        first = error.errors()[0]
        problem = f"{path}: {'.'.join(map(str, first['loc']))}: {first['msg']}"
    logging.getLogger("outlast.run.cause_rules").warning("warning: skipping invalid log rules: %s", problem)
    return CauseFile()


def _flattened(settings: Mapping[str, JSON], prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yield each setting's dotted name and its value in lower case. Booleans become ``on`` or ``off``."""
    for name, value in settings.items():
        if isinstance(value, dict):
            yield from _flattened(value, f"{prefix}{name}.")
        elif value is not None:
            text = str(value).lower()
            yield prefix + name, _SWITCHES.get(text, text)
