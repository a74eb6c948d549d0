"""The rule that compares the copies of a file on different hosts."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from typing import Final

from outlast._internal.deployment.model.copies import ComparableFile, ComparableSetting, comparable_files
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample

_OWN_KEYS: Final = re.compile(
    r"state|(wd_)?priority|.*initial.cluster.*|partner_addrs|primary_(conninfo|slot_name)|synchronous_standby_names"
    r"|lc_(messages|numeric|time)"
)
"""Matches the names of the settings that are expected to differ between hosts, or that only format output."""
_HOSTS_MIN: Final = 3
_DIFFERENCES_MAX: Final = 20
"""How many of the settings that all other hosts share a file may lack or change, and still count as a copy."""


@ReviewRule(
    name="host-differs",
    title="One host has another value than all the others",
    severity="warning",
    summary="{key} differs from {other}, on which all other hosts agree",
    consequence="The cluster can behave differently once this host takes over.",
    correction="Make them agree, unless that is intended.",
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
    """Report a setting whose value differs on one host while all other hosts agree.

    The finding is dropped if another rule reports the same setting on any host.
    """
    if not deployment.is_placed:
        return
    exempt = _witness_files(deployment)
    for files in comparable_files(deployment):
        if len(files) >= _HOSTS_MIN:
            yield from (problem for problem in _changed_on_one_host(files) if problem.at.file not in exempt)


def _witness_files(deployment: Deployment) -> set[str]:
    """Return the repmgr and PostgreSQL files of the hosts that run a repmgr witness.

    These files may differ, because a witness holds no data and is never promoted.
    """
    return {
        read.file.origin
        for read in deployment.program_files
        if read.host.name in deployment.witness_hosts and read.kind in ("repmgr", "postgresql")
    }


def _changed_on_one_host(files: Sequence[ComparableFile]) -> Iterator[Problem]:
    counts = Counter(setting for file in files for setting in file)
    usual = [setting for setting, count in counts.items() if count == len(files) - 1]
    for own in files:
        lacking = [setting for setting in usual if setting not in own]
        if len(lacking) > _DIFFERENCES_MAX:
            continue
        unique = [
            setting for setting in own if counts[setting] == 1 and not _OWN_KEYS.fullmatch(setting.name[-1])
        ]
        for setting in lacking:
            others = [file[setting] for file in files if file is not own]
            if others[0].file and (changed := _counterpart(setting, unique)):
                name = own[changed].key or " ".join(filter(None, changed.name))
                words = {"key": name, "other": f"{others[0].file}:{others[0].line}"}
                yield Problem(own[changed], words, unless_reported=[own[changed], *others])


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
