"""Rules for the archiving of WAL."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.postgres.archive_commands import stores_nothing
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample

_ALWAYS_FAILS: Final = re.compile(r"(\S*/)?false\b[^|;]*|exit [1-9]\d*|True|False|on|off")
"""Matches an ``archive_command`` that can never succeed.

This includes True and False, which Patroni writes for YAML booleans and which are not commands.
"""
_HIDES_FAILURE: Final = re.compile(r"(?s).*(\|\||;) *((/usr)?(/bin/)?true|exit 0|:)")


def _archive_commands(deployment: Deployment) -> Iterator[tuple[FileSetting, str]]:
    """Yield the ``archive_command`` setting and its text for each server that archives with a command."""
    for server in deployment.parameter_sets:
        with skipping_unknown:
            if server.archives and not server.string("archive_library"):
                yield server["archive_command"], server.string("archive_command")


@ReviewRule(
    name="archive-fails",
    title="archive_command always fails",
    severity="error",
    summary="archive_mode is on, but archive_command always fails",
    consequence="No WAL is archived or removed, so the disk fills and the primary stops.",
    correction="Set a working archive_command, or turn archive_mode off and restart.",
    source='PostgreSQL manual, "Setting Up WAL Archiving"',
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="archive_mode = on\narchive_command = '/bin/false'",
        good="archive_mode = on\narchive_command = 'pgbackrest --stanza=shop archive-push %p'",
    ),
)
def check_failing_archive(deployment: Deployment) -> Iterator[Problem]:
    """Report an ``archive_command`` that always fails. PostgreSQL keeps each segment until the command succeeds."""
    for at, command in _archive_commands(deployment):
        if _ALWAYS_FAILS.fullmatch(command):
            yield Problem(at)


@ReviewRule(
    name="archive-missing",
    title="archive_command is missing",
    severity="warning",
    summary="archive_mode is on, but archive_command is missing",
    consequence="No WAL is archived or removed, so the disk fills and the primary stops.",
    correction="Set a working archive_command, or turn archive_mode off and restart.",
    source="PostgreSQL manual, archive_command",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="archive_mode = on",
        good="archive_mode = on\narchive_command = 'pgbackrest --stanza=shop archive-push %p'",
    ),
)
def check_missing_archive(deployment: Deployment) -> Iterator[Problem]:
    """Report archiving without an ``archive_command``. PostgreSQL keeps every segment until a command is set."""
    for at, command in _archive_commands(deployment):
        if not command:
            yield Problem(at)


@ReviewRule(
    name="archive-discards",
    title="archive_command hides its failures",
    severity="warning",
    summary="archive_command reports success even if it stores nothing",
    consequence="Neither a restore nor a lagging standby can rely on the archive (drill archive-gap).",
    correction="Use a command that fails unless the file is stored.",
    cost="While the archive fails, WAL piles up on the primary.",
    source='PostgreSQL manual, "Setting Up WAL Archiving"; the drill archive-gap',
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="archive_mode = on\narchive_command = 'cp %p /archive/%f || true'",
        good="archive_mode = on\narchive_command = 'pgbackrest --stanza=shop archive-push %p'",
    ),
)
def check_discarding_archive(deployment: Deployment) -> Iterator[Problem]:
    """Report an ``archive_command`` that can succeed without storing the file, which PostgreSQL then recycles."""
    for at, command in _archive_commands(deployment):
        if stores_nothing(command) or _HIDES_FAILURE.fullmatch(command):
            yield Problem(at)
