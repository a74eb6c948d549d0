"""Rules for the values in pgpool.conf. Settings that Outlast does not know are not checked."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.conf_units import as_boolean
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.model.conf_files import literal_assignments, pgpool_syntax_errors
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pgpool import PgpoolInstance
from outlast._internal.deployment.model.pgpool_values import (
    CHOICES,
    FLAGS,
    SWITCHES,
    integer_of,
    is_flags,
    likely_meant,
)
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import SYNTAX

_VARIABLE: Final = re.compile(r"[A-Z][A-Z0-9_]+")
"""Matches a value that looks like a placeholder for a script to replace, such as BACKEND_PORT."""


def _literal_lines(deployment: Deployment) -> Iterator[tuple[PgpoolInstance, FileSetting]]:
    """Yield each assignment with a literal value, even if a later line overrides it."""
    for service, pgpool in zip(deployment.configured("pgpool"), deployment.pgpools, strict=True):
        for at in literal_assignments(service.host, "pgpool", service.config):
            yield pgpool, at


def _counts(pgpool: PgpoolInstance, at: FileSetting) -> bool:
    return (pgpool[at.key].file, pgpool[at.key].line) == (at.file, at.line)


@SYNTAX
def check_syntax(deployment: Deployment) -> Iterator[Problem]:
    """Report syntax errors by Pgpool-II's grammar, which is more lenient than PostgreSQL's."""
    for service in deployment.configured("pgpool"):
        for at, reason in pgpool_syntax_errors(service.host, service.config):
            yield Problem(at, {"reason": reason})


INVALID_VALUE: Final = ReviewRule(
    name="pgpool-invalid-value",
    title="A setting of Pgpool-II has an invalid value",
    severity="error",
    summary="{key} is '{stated}', which no known release of Pgpool-II takes as it is written",
    consequence="Pgpool-II does not start with a value that it rejects.",
    correction="Use {expected}.",
    source="pgpool -f FILE reload refuses the file; Pgpool-II's pool_config_variables.c, setConfigOptionVar",
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="backend_clustering_mode = 'streaming'",
        good="backend_clustering_mode = 'streaming_replication'",
    ),
)


@INVALID_VALUE
def check_integers(deployment: Deployment) -> Iterator[Problem]:
    """Report an integer setting with an invalid value.

    Releases before 4.2 ignore text after the digits, so a malformed number may work there. Release 4.2 also introduced
    ``backend_clustering_mode``. If a file lacks that setting, it may be meant for an older release, and a finding about
    a malformed number is uncertain.
    """
    for pgpool, at in _literal_lines(deployment):
        integer = integer_of(at.key)
        if integer and not integer.accepts(at.text):
            is_lenient = not pgpool["backend_clustering_mode"] and not re.fullmatch(
                "-?[1-9][0-9]{0,8}", at.text
            )
            is_certain = not is_lenient and not _VARIABLE.fullmatch(at.text)
            yield Problem(at, {"stated": at.text, "expected": integer.description}, is_certain=is_certain)


@INVALID_VALUE
def check_choices(deployment: Deployment) -> Iterator[Problem]:
    """Report an enumerated setting with an unknown value.

    A newer release may accept the value, so the finding is normally uncertain. The finding is certain if the value
    looks like a typo of a known value.
    """
    for pgpool, at in _literal_lines(deployment):
        choices = CHOICES.get(at.key)
        if choices is None or at.text.lower() in choices:
            continue
        meant = likely_meant(at.text, choices)
        if len(meant) == 1:
            expected, fix = meant[0], at.set_to(meant[0]) if _counts(pgpool, at) else None
        else:
            expected, fix = f"one of {', '.join(choices)}", None
        yield Problem(at, {"stated": at.text, "expected": expected}, fix, is_certain=bool(meant))


@INVALID_VALUE
def check_flags(deployment: Deployment) -> Iterator[Problem]:
    """Report unknown or contradictory backend flags. Flags are case-sensitive and are not trimmed."""
    for _, at in _literal_lines(deployment):
        if not is_flags(at.key):
            continue
        flags = set(at.text.split("|")) - {""}
        if unknown := flags.difference(FLAGS):
            expected = "ALLOW_TO_FAILOVER, DISALLOW_TO_FAILOVER or ALWAYS_PRIMARY, joined by | without spaces"
            is_certain = any(likely_meant(flag, FLAGS) for flag in unknown)
            yield Problem(at, {"stated": at.text, "expected": expected}, is_certain=is_certain)
        elif {"ALLOW_TO_FAILOVER", "DISALLOW_TO_FAILOVER"} <= flags:
            yield Problem(at, {"stated": at.text, "expected": "only one of the two flags for failover"})


@ReviewRule(
    name="pgpool-invalid-switch",
    title="A switch of Pgpool-II is neither on nor off",
    severity="warning",
    summary="{key} is '{stated}', which is neither on nor off",
    consequence="Pgpool-II takes it for on, and does not report that.",
    correction="Set it to on or off.",
    source="Pgpool-II's pool_config.l, eval_logical, whose result for an invalid value is stored as true",
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="load_balance_mode = disabled",
        good="load_balance_mode = off",
    ),
)
def check_switches(deployment: Deployment) -> Iterator[Problem]:
    """Report a boolean setting that is neither on nor off.

    Such a value does not stop Pgpool-II from starting. If a later line overrides the value, it has no effect and is not
    reported.
    """
    for pgpool, at in _literal_lines(deployment):
        if at.key in SWITCHES and as_boolean(at.text) is None and _counts(pgpool, at):
            yield Problem(at, {"stated": at.text})
