"""Finds the settings of a host or of a proposed fix that depend on the release of Patroni."""

from __future__ import annotations

import re
from collections.abc import Iterator

from outlast._internal.deployment.commands import code_of
from outlast._internal.deployment.formats.patroni import read_local_settings
from outlast._internal.deployment.formats.settings import FileSettings
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.patroni_local import PatroniLocalConfig
from outlast._internal.deployment.patroni_releases import (
    DYNAMIC_SETTINGS,
    NODE_SETTINGS,
    NOTIFIES_SINCE,
    PRIMARY_ROLE_SINCE,
    STRICT_NAMES_SINCE,
    TIMING_RULE_SINCE,
)
from outlast._internal.deployment.releases import is_older
from outlast._internal.deployment.services import HostService
from outlast._internal.lab.interfaces.assessment import Remedy


def changed_settings(stack: Stack, patroni: HostService, version: str, other: str) -> Iterator[str]:
    """Yield the name of each setting in use whose effect on a drill is known to differ between two versions."""

    def is_between(release: str) -> bool:
        return is_older(version, release) != is_older(other, release)

    # Read only the files and not the environment variables, because the lab sets some variables itself.
    local = PatroniLocalConfig(read_local_settings(patroni.config_sources()))
    dynamic = Deployment.of(stack).patroni.dynamic_in("")
    for stated, settings in ((dynamic.stated, DYNAMIC_SETTINGS), (local.stated, NODE_SETTINGS)):
        for setting in settings:
            is_used = setting.is_set_by(stated[setting.key].value)
            # Ignore the settings that do not affect a drill. For example, the lab creates the workload's roles itself.
            is_relevant = setting.key not in ("bootstrap.users", "postgresql.proxy_address")
            if is_used and is_relevant and setting.is_known_to(version) != setting.is_known_to(other):
                yield setting.key
    if is_between(NOTIFIES_SINCE) and patroni.unit.get("Type").startswith("notify"):
        yield "Type=notify"
    callbacks = _callbacks(patroni, local.postgresql(dynamic))
    if is_between(PRIMARY_ROLE_SINCE) and any(map(_tests_one_role_name, callbacks)):
        yield "the role name in callbacks"
    if is_between(STRICT_NAMES_SINCE) and dynamic.is_strict:
        yield "synchronous_mode_strict"
    if is_between(TIMING_RULE_SINCE) and dynamic.timing != dynamic.asked_timing:
        yield "ttl, loop_wait and retry_timeout"


def is_usable(remedy: Remedy, stack: Stack) -> bool:
    """Return False if a host is known to run a Patroni that lacks one of the settings of a proposed fix."""
    versions = [host.versions["patroni"] for host in stack.hosts if "patroni" in host.versions]
    settings = {re.sub(r"^(patroni|nodes\.\d+)\.", "", key): value for key, value in remedy.settings.items()}
    settings.setdefault("synchronous_mode", settings.get("sync"))
    return all(
        setting.is_known_to(version)
        for setting in (*DYNAMIC_SETTINGS, *NODE_SETTINGS)
        if setting.is_set_by(settings.get(setting.key))
        for version in versions
    )


def _callbacks(patroni: HostService, postgresql: FileSettings) -> Iterator[str]:
    """Yield the code of each callback."""
    for command in postgresql.below("callbacks").entries.values():
        yield code_of("\n".join([command.text, *map(patroni.host.text, command.text.split())]))


def _tests_one_role_name(code: str) -> bool:
    return len(set(re.findall(r"\b(master|primary)\b", code))) == 1
