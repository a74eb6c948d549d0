"""Rules that report the files that the review could not read, or could read only in part."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from outlast._internal.base.config.formats.base import INCLUDED_MAX, UnrenderedError
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.wording import plural
from outlast._internal.deployment.discovery.kinds import kind_of
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.yaml import is_malformed
from outlast._internal.deployment.hosts import PlacementLimitError
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.stack.facts import MANAGERS
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import SYNTAX

_OWN_LIMIT: Final = "This is a limit of Outlast, not a finding about your files."
UNREADABLE_FILE: Final = ReviewRule(
    name="unreadable-file",
    title="A cluster's file cannot be read",
    severity="error",
    summary="The review cannot read this file: {reason}",
    consequence="A mistake in it would go unnoticed, so the review cannot pass.",
    correction="{advice}",
    usual_words={
        "advice": "Make it a plain text file that you can read, or move it away if the cluster does not use it."
    },
    rollout="",
    source="Outlast's own limits",
    example=RuleExample(
        cluster="patroni",
        files="postgresql.conf",
        bad="$ANSIBLE_VAULT;1.1;AES256",
        good="shared_buffers = 128MB",
    ),
)


@UNREADABLE_FILE
def check_readable(deployment: Deployment) -> Iterator[Problem]:
    """Report each of the cluster's files that could not be read."""
    for file, reason in deployment.stack.unreadable.items():
        yield Problem(FileSetting("", file), {"reason": reason})


@UNREADABLE_FILE
def check_include_limit(deployment: Deployment) -> Iterator[Problem]:
    """Report the included files that were not read because there are too many, once for each directory."""
    by_directory: dict[Path, list[Path]] = {}
    for file in map(Path, deployment.files_beyond_limit):
        by_directory.setdefault(file.parent, []).append(file)
    advice = f"{_OWN_LIMIT} In a copy, join the included files in the order in which they are read."
    for first, *others in by_directory.values():
        reason = f"its configuration includes more than {INCLUDED_MAX} files"
        if others:
            reason += f". The same goes for {plural(len(others), 'file')} beside it, up to {others[-1].name}"
        yield Problem(FileSetting("", str(first)), {"reason": reason, "advice": advice})


@ReviewRule(
    name="not-placed",
    title="The files do not say which host has which",
    severity="note",
    summary="The files could not be placed on hosts: {reason}",
    consequence="Each file was reviewed, but units, included files and what shares a host were not checked. Some "
    "conflicts between files are only warnings.",
    correction="{advice} To check the rest, review a copy of the running cluster's files, which outlast collect makes.",
    rollout="",
    source="Outlast places loose files by the names and addresses in them",
    example=RuleExample(
        cluster="repmgr",
        files="repmgr3.conf",
        bad="conninfo='host=localhost ",
        good="conninfo='host=10.0.0.3 ",
    ),
)
def check_placed(deployment: Deployment) -> Iterator[Problem]:
    """Report why the user's files could not be assigned to hosts. Some rules need to know each file's host."""
    if error := deployment.placement_error:
        is_limit = isinstance(error, PlacementLimitError)
        words = {
            "reason": error.reason,
            "advice": _OWN_LIMIT if is_limit else "Correct that if it is a mistake.",
        }
        yield Problem(FileSetting("", error.file or deployment.stack.origin, error.line), words)


@SYNTAX
def check_compose_syntax(deployment: Deployment) -> Iterator[Problem]:
    """Report a cluster's Compose file that is not YAML."""
    error = deployment.placement_error
    if error is None or isinstance(error, UnrenderedError) or not error.file:
        return
    with suppress(ConfigError):
        text = Source.read(error.file).text
        if kind_of(error.file, text) == "compose" and is_malformed(text):
            reason = f"{error.reason}; {error.hint}" if error.hint else error.reason
            yield Problem(FileSetting("compose", error.file, error.line), {"reason": reason})


@ReviewRule(
    name="not-reviewed",
    title="No host is known to use a file",
    severity="note",
    summary="Not fully reviewed: {reason}",
    consequence="A mistake there may go unnoticed.",
    correction="Put each file that a host uses in that host's directory. To review a file by itself, pass it alone.",
    rollout="",
    source="Outlast places loose files by the names and addresses in them",
    example=RuleExample(
        cluster="by host",
        files="pgbouncer.ini",
        bad="[pgbouncer]\nlisten_port = 6432",
        good="; See db1/etc/pgbouncer/pgbouncer.ini",
    ),
)
def check_used(deployment: Deployment) -> Iterator[Problem]:
    """Report each configuration file that no host is known to use."""
    for file, reason in deployment.stack.unused.items():
        yield Problem(FileSetting("", file), {"reason": reason})


@ReviewRule(
    name="not-rendered",
    title="Templates, charts or scripts hold settings of a cluster",
    severity="note",
    summary="The review does not cover {summary}",
    consequence="A mistake in its settings goes unnoticed.",
    correction="{next_step}",
    rollout="",
    source="Outlast reads the programs' own files, and renders nothing",
    example=RuleExample(
        cluster="patroni",
        files="reports/patroni.yml.j2",
        bad="scope: reports\nname: {{ inventory_hostname }}\nrestapi:\n  listen: 0.0.0.0:8008",
        good="# The cluster for reports has moved to its own repository.",
    ),
)
def check_rendered(deployment: Deployment) -> Iterator[Problem]:
    """Report settings in templates, charts or scripts, so that the user knows what the review did not cover."""
    if found := deployment.unreviewable:
        step = str(found.next_step)
        words = {"summary": found.summary, "next_step": step[0].upper() + step[1:]}
        yield Problem(FileSetting("", str(found.file)), words)


NO_MANAGER: Final = ReviewRule(
    name="no-manager",
    title="No file configures a failover",
    severity="warning",
    summary="Failover was not reviewed, because no host runs a readable file of Patroni, pg_auto_failover, "
    "repmgr or Pgpool-II",
    consequence="The review says nothing about another manager, such as Pacemaker.",
    correction="Pass the missing files, or test the cluster with drills.",
    rollout="",
    source="Outlast reviews the files of these four managers",
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="# The backends are in another file.",
        good="backend_hostname0 = '10.0.0.1'\nbackend_hostname1 = '10.0.0.2'\nbackend_hostname2 = '10.0.0.3'",
    ),
)


@NO_MANAGER
def check_manager(deployment: Deployment) -> Iterator[Problem]:
    """Report that no host has a configuration of a known cluster manager.

    Without this report, the user could mistake a review that had little to check for a clean result.
    """
    if deployment.stack.hosts and not any(map(deployment.configured, MANAGERS)):
        yield Problem(FileSetting("", deployment.stack.origin))
