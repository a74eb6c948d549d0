"""The rule that compares the copies of a file on different hosts."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from difflib import get_close_matches
from typing import Final

from outlast._internal.deployment.model.copies import ComparableSetting
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.host_differences import HostComparison, HostCopy
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample

_MAY_DIFFER: Final = re.compile(r"site|synchronous_standby_names|.*/(userlist\.txt|pool_passwd)")
"""Matches what often differs in sound clusters: each node's site and standbys, and salted passwords."""
_HOSTS_MIN: Final = 3
_DIFFERENCES_MAX: Final = 20
"""How many of the settings that all other hosts share a file may lack or change, and still count as a copy."""


@ReviewRule(
    name="host-differs",
    title="One host is set up differently from all the others",
    severity="warning",
    summary="{key} {difference}",
    usual_words={"difference": "differs from OTHER, on which all other hosts agree"},
    consequence="The cluster can behave differently once this host changes its role.",
    correction="Unless that is intended, find out which is right. A setting on one host is often a leftover.",
    rollout="",
    source="The files of the other hosts",
    example=RuleExample(
        cluster="by host",
        files="db2/etc/pgbouncer/pgbouncer.ini",
        bad="pool_mode = session",
        good="pool_mode = transaction",
    ),
)
def check_copies(deployment: Deployment) -> Iterator[Problem]:
    """Report a setting, a unit or a script that differs on one host while all other hosts agree.

    The finding is dropped if another rule reports the same setting on any host.
    """
    if not deployment.is_placed:
        return
    comparison = HostComparison(deployment)
    without_data = deployment.witness_hosts
    if keepers := {node.settings.host for node in deployment.keepers}:  # the monitor may not be enabled
        without_data = {host.name for host in deployment.stack.hosts} - keepers
    for program, copies in comparison.parts:
        for own in copies:
            is_witness = own.host in without_data and program in ("repmgrd", "postgres", "")
            if len(copies) >= _HOSTS_MIN and not is_witness:
                others = [copy for copy in copies if copy is not own]
                yield from _differences(own, others, comparison, is_whole=deployment.stack.is_by_host)


def _differences(
    own: HostCopy, others: Sequence[HostCopy], comparison: HostComparison, *, is_whole: bool
) -> Iterator[Problem]:
    """Yield what one host has changed. If its files are known to be complete, also yield what it adds or lacks."""
    model = others[0]
    unique = [
        setting for setting in comparison.only_in(own, model) if not _MAY_DIFFER.fullmatch(setting.name[-1])
    ]
    usual = [
        setting for setting in comparison.only_in(model, own) if not _MAY_DIFFER.fullmatch(setting.name[-1])
    ]
    for other in others[1:]:
        if not unique and not usual:
            return
        unshared, disputed = set(comparison.only_in(own, other)), set(comparison.only_in(model, other))
        unique = [setting for setting in unique if setting in unshared]
        usual = [setting for setting in usual if setting not in disputed]
    if len(usual) > _DIFFERENCES_MAX:
        return
    for setting in usual:
        at = model.settings[setting]
        if changed := _counterpart(setting, unique):
            place = f"{at.file}:{at.line}" if at.line else at.file or "the default"
            here, difference = own.settings[changed], f"differs from {place}"
            if at.kind == "file":
                line, difference = _locate(changed.name[0], own.host, model.host, place, comparison)
                here = replace(here, line=line)
            words = {"key": own.label(changed), "difference": f"{difference}, on which all other hosts agree"}
            lines = [own.settings[changed], *(other.settings.get(setting, at) for other in others)]
            yield Problem(here, words, unless_reported=lines)
    if is_whole:
        yield from _unmatched(model, usual, [own], f"is missing on {own.host}, but all other hosts have it")
        yield from _unmatched(own, unique, others, f"exists only on {own.host}")


def _locate(
    path: str, host: str, other: str, other_file: str, comparison: HostComparison
) -> tuple[int | None, str]:
    """Return the line in which a host's copy of a script or another unparsed file differs, and how."""
    if line := comparison.first_own_line(path, host, other):
        return line, f"differs in line {line} from {other_file}"
    if line := comparison.first_own_line(path, other, host):
        return None, f"lacks line {line} of {other_file}"
    if line := comparison.first_moved_line(path, host, other):
        return line, f"differs in line {line} from {other_file}"
    return None, f"differs in its executable bit from {other_file}"


def _unmatched(
    copy: HostCopy, settings: Sequence[ComparableSetting], others: Sequence[HostCopy], difference: str
) -> Iterator[Problem]:
    """Yield one problem for the ``settings`` of ``copy`` whose names ``others`` lack. Tags state a host's role."""
    names = {setting.name for other in others for setting in other.settings}
    unmatched = [
        setting
        for setting in settings
        if setting.name not in names and not setting.is_seed and setting.name[0] != "tags"
    ]
    if unmatched:
        first, *rest = unmatched
        key = f"{copy.label(first)} (with {len(rest)} more)" if rest else copy.label(first)
        lines = [copy.settings[setting] for setting in unmatched]
        yield Problem(lines[0], {"key": key, "difference": difference}, unless_reported=lines)


def _counterpart(usual: ComparableSetting, unique: Sequence[ComparableSetting]) -> ComparableSetting | None:
    """Return the setting that a host has instead of ``usual``, the value on all other hosts, or None.

    ``unique`` holds the settings that only this host has.

    Several of them can have the name of ``usual``, because all items of a list share one name. In that case, the
    setting with the most similar value is chosen.
    """
    values = [setting.value for setting in unique if setting.name == usual.name]
    if len(values) > 1 or usual.name == ("pg_hba",):
        values = get_close_matches(usual.value, values[:_DIFFERENCES_MAX], n=1)
    return usual._replace(value=values[0]) if values else None
