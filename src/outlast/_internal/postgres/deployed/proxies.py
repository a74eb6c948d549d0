"""Reads and edits the settings in the user's HAProxy and PgBouncer files that affect downtime.

If a timing differs between servers or proxies, the slowest value is used, because clients may have to wait for the
slowest server or proxy.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final

from pydantic import JsonValue

from outlast._internal.deployment.formats.haproxy.words import seconds_of, time_of
from outlast._internal.deployment.formats.pgbouncer import with_general_setting
from outlast._internal.deployment.formats.settings import Edit
from outlast._internal.deployment.model.haproxy import CheckTiming, HaproxyBackend, HaproxyConfig
from outlast._internal.deployment.model.pgbouncer import PgbouncerConfig
from outlast._internal.postgres.deployed.editor import DeployedEditor
from outlast._internal.postgres.editing.editor import SettingsChange, plain_value
from outlast._internal.postgres.editing.haproxy import HaproxyEditor
from outlast._internal.postgres.editing.haproxy_backends import edits_of_backends
from outlast._internal.postgres.editing.pgbouncer import PgbouncerEditor

_COUNT_MAX: Final = 1_000_000
_TIME_MAX_S: Final = 86_400
"""The cap on times that are read from haproxy.cfg.

These times go into the ``haproxy`` section of an Outlast cluster file, which has a lower limit than HAProxy.
"""


def haproxy_section(proxies: Sequence[HaproxyConfig]) -> dict[str, JsonValue]:
    """Summarise the health check settings in HAProxy's files as the ``haproxy`` section of an Outlast cluster file.

    For each proxy, the backends that receive writes are used, or all of its database backends if it has none for
    writes. The result is {} if those backends list no servers.
    """
    backends = [backend for proxy in proxies for backend in proxy.write_backends or proxy.backends]
    servers = [server for backend in backends for server in backend.servers]
    if not servers:
        return {}
    timings = [CheckTiming.of(server) for server in servers]
    times_s = {
        "inter": max(timing.inter_s for timing in timings),
        "fastinter": max(timing.fastinter_s for timing in timings),
        "downinter": max(timing.downinter_s for timing in timings),
        "timeout_check": max(map(_check_timeout_s, backends)),
    }
    return {
        **{name: time_of(min(seconds, _TIME_MAX_S)) for name, seconds in times_s.items()},
        "rise": min(max(timing.rise for timing in timings), _COUNT_MAX),
        "fall": min(max(timing.fall for timing in timings), _COUNT_MAX),
        "shutdown_sessions": all(backend.closes_sessions for backend in backends),
    }


def _check_timeout_s(backend: HaproxyBackend) -> float:
    """Return a backend's check timeout: ``timeout check`` if it is set, or else the longest ``inter``."""
    line = backend.section.last("timeout", "check")
    stated_s = seconds_of(line.word_after("check")) if line else None
    return stated_s or max(CheckTiming.of(server).inter_s for server in backend.servers)


def pgbouncer_section(poolers: Sequence[PgbouncerConfig]) -> dict[str, JsonValue]:
    """Return a cluster file's ``pgbouncer`` section, or {} without poolers.

    It has the longest ``server_login_retry``, and the TCP timeouts on which all poolers agree.
    """
    if not poolers:
        return {}
    section: dict[str, JsonValue] = {
        "server_login_retry": f"{max(pooler.login_retry_s for pooler in poolers):g}"
    }
    for name in ("tcp_user_timeout", "tcp_keepidle", "tcp_keepintvl"):
        value, *others = {pooler.value(name) for pooler in poolers}
        if value.isdecimal() and not others:
            section[name] = value
    return section


class DeployedHaproxyEditor(DeployedEditor, HaproxyEditor):
    """Edits the HAProxy backends that point to the database servers, in whichever file defines each backend."""

    def __init__(self, proxies: Sequence[HaproxyConfig]) -> None:
        sections = (backend.section for proxy in proxies for backend in proxy.backends)
        # Deduplicate by real path and line, because several hosts may share a file.
        self._backends = {
            (os.path.realpath(backend.at.file), backend.at.line): backend for backend in sections
        }
        self.files = [backend.at.file for backend in self._backends.values() if backend.at.file]

    def file_edits(self, change: SettingsChange) -> Iterator[tuple[str, Edit]]:
        """Yield the edits of each backend's lines, each with its file."""
        if change.named("haproxy"):
            for at, edit in edits_of_backends(self._backends.values(), change):
                yield at.file, edit


class DeployedPgbouncerEditor(DeployedEditor, PgbouncerEditor):
    """Changes pgbouncer.ini, or a file that it includes."""

    def __init__(self, poolers: Sequence[PgbouncerConfig]) -> None:
        self._poolers = poolers
        self.files = [pooler.file.file for pooler in poolers]

    def file_edits(self, change: SettingsChange) -> Iterator[tuple[str, Edit]]:
        """Yield the edits that change the general settings of every PgBouncer."""
        for pooler in self._poolers:
            for name, value in change.named("pgbouncer").items():
                edit = partial(with_general_setting, name=name, value=plain_value(value))
                yield pooler.settings[name].file, edit
