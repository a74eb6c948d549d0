"""Removes the settings that the user's version of a program supports and the lab's version does not."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from string import digits
from typing import Final, NamedTuple

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.formats.conf import INCLUDES, lines_with_includes
from outlast._internal.deployment.formats.conf_units import as_boolean, as_number
from outlast._internal.deployment.formats.haproxy.parser import SECTION_KINDS
from outlast._internal.deployment.formats.haproxy.words import UnclosedQuoteError, split_words
from outlast._internal.deployment.formats.pgbouncer import (
    comment_after_options,
    options_of,
    parse_pgbouncer,
    without_option,
)
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.parameter_types import parameter_types
from outlast._internal.deployment.model.servers import major_version
from outlast._internal.deployment.services import HostService, running
from outlast._internal.deployment.stack.facts import version_of

_HARMLESS: Final = {
    "pgbouncer": "max_prepared_statements|track_extra_parameters|auth_dbname|cancel_wait_timeout|scram_iterations"
    r"|query_wait_notify|max_(db|user)_client_connections|\w+_tls13_ciphers|log_\w+",
    "pgpool": r"log_\w+|notice_per_node_statement|process_management_\w+|(min|max)_spare_children"
    r"|unix_socket_(group|permissions)",
    "postgres": r"log_\w+|stats_temp_directory",
    "repmgrd": r"log_\w+|pg_backupapi_\w+",
    "haproxy": r"tune\..+|ssl-.+|ocsp-update\..+|log-.+|guid(-prefix)?|stats-file|thread-.+|cpu-.+",
}
"""For each program, a pattern for the newer settings that cannot affect a failover."""
_LAG_LIMIT: Final = "delay_threshold_by_time"
_RECENT: Final = {
    "pgbouncer": "auth_dbname|auth_ident_file|auth_ldap_options|cancel_wait_timeout|peer_id|track_extra_parameters"
    "|max_prepared_statements|max_(db|user)_client_connections|load_balance_hosts|scram_iterations"
    "|query_wait_notify|transaction_timeout|(client|server)_tls13_ciphers",
    "pgpool": _LAG_LIMIT,
    "repmgrd": "pg_backupapi_(backup_id|host|node_name|remote_ssh_command)",
    "haproxy": "guid(-prefix)?|stats-file|cpu-(policy|set)|ssl-security-level|log-steps",
}
"""For each program, a pattern for the settings that are known to be newer than Debian 12's version."""
_LISTS: Final = ("databases", "users", "peers")
"""PgBouncer's sections in which a key is a user-defined name, such as a database, and a value lists options."""


class _StatedKey(NamedTuple):
    """A setting's name and position in a host's file.

    `is_option` is true for one option in a list of options on a line, such as a PgBouncer database entry.
    """

    path: str
    line: int
    name: str
    is_option: bool = False


def leave_out_newer_settings(service: HostService, program: Path, label: str) -> Iterator[LabDifference]:
    """Remove the settings that the lab's version does not know from the files of a program in `_RECENT`.

    Yield a ``LabDifference`` for each removed setting. A setting counts as known if its name occurs in the binary at
    `program`, so no list of settings is needed. `label` is the name and version of that program, for messages.

    If the user's version is unknown, only the settings in `_RECENT` are removed. Any other may be misspelt.
    """
    if service.program not in _RECENT or service.config not in service.host.files:
        return
    stated = {"haproxy": _haproxy_keys, "pgbouncer": _pgbouncer_keys}.get(service.program, _conf_keys)
    keys = list(dict.fromkeys(stated(service)))  # a file may be included twice
    if service.program not in service.host.versions:
        keys = [key for key in keys if re.fullmatch(_RECENT[service.program], key.name)]
    if service.program == "pgpool" and not as_number(service.settings().get(_LAG_LIMIT, ""), "ms"):
        keys = [key for key in keys if key.name != _LAG_LIMIT]  # older versions ignore it, and it is off
    binary = program.read_bytes() if keys else b""
    for key in keys:
        if key.name.encode() not in binary:
            yield _leave_out(service, key, label)


def leave_out_old_pgpool_settings(service: HostService, label: str) -> Iterator[LabDifference]:
    """Remove the settings of Pgpool-II 4.1 and older that later versions reject or ignore, and yield each.

    Raises ConfigError for a watchdog in the old form, because the cluster would be another one without it.
    """
    settings = service.settings()
    if service.config not in service.host.files:
        return
    if "wd_port" in settings and as_boolean(settings.get("use_watchdog", "off")):
        raise ConfigError(
            f"the watchdog has the form of Pgpool-II 4.1 and older (wd_port), which the lab's {label} rejects",
            file=service.host.source(service.config).file,
            hint="in a copy, list every member as hostnameN, wd_portN and pgpool_portN, and remove wd_port. For "
            "Pgpool-II 4.0 or older, where half of the votes suffice, also set enable_consensus_with_half_votes = on",
        )
    # A file that also has a setting of 4.2 may be for that version, which would then reject it in production too.
    is_mixed = "backend_clustering_mode" in settings and "pgpool" not in service.host.versions
    is_outdated = {
        "wd_port": True,
        "relcache_query_target": settings.get("relcache_query_target") == "master",
        "replication_mode": as_boolean(settings.get("replication_mode", "off")),
        "master_slave_mode": not as_boolean(settings.get("master_slave_mode", "on")),
    }
    for key in list(_conf_keys(service)):
        is_mode = key.name.endswith("_mode")
        if is_outdated.get(key.name) and key.name in settings and not (is_mixed and is_mode):
            yield _leave_out(service, key, label, is_decisive=is_mixed or is_mode)


def leave_out_foreign_parameters(stack: Stack, major: int) -> Iterator[LabDifference]:
    """Remove the parameters that the user's major version of PostgreSQL has and the lab's lacks, and yield each.

    Patroni does that by itself, so its servers are skipped.
    """
    for service in running(stack, "postgres"):
        server = Deployment.of(stack).plain_servers.get(service.host.name)
        stated = server and (
            server.version or major_version(service.host, service.config) or version_of(stack)
        )
        if not stated or stated == major or not service.config:
            continue
        for key in list(_conf_keys(service)):
            forms = parameter_types().get(key.name.lower(), ())
            if any(form.applies_to(stated) for form in forms) and not any(
                form.applies_to(major) for form in forms
            ):
                yield _leave_out(service, key, f"PostgreSQL {major}")


def _leave_out(
    service: HostService, key: _StatedKey, label: str, *, is_decisive: bool | None = None
) -> LabDifference:
    """Remove a setting. By default, that is decisive unless the setting is known to be harmless."""
    if is_decisive is None:
        is_decisive = not re.fullmatch(_HARMLESS[service.program], key.name)
    difference = LabDifference(
        file=service.host.source(key.path).file,
        line=key.line,
        yours=key.name,
        lab=f"the lab's {label} does not know it, and runs without it",
        decisive=is_decisive,
    )
    lines = _text(service, key.path).split("\n")
    lines[key.line - 1] = without_option(lines[key.line - 1], key.name) if key.is_option else ""
    shortened = replace(service.host.files[key.path], content="\n".join(lines).encode("latin-1"))
    service.host.change(key.path, shortened, difference)
    return difference


def _text(service: HostService, path: str) -> str:
    """Return the text of the lab's copy of a file, decoded byte for byte."""
    return service.host.files[path].content.decode("latin-1")


def _conf_keys(service: HostService) -> Iterator[_StatedKey]:
    """Yield the settings in the files of PostgreSQL, Pgpool-II or repmgr.

    For Pgpool-II, a server number is removed from the name, so ``backend_port0`` becomes ``backend_port``.
    """
    kind = {"postgres": "postgresql", "repmgrd": "repmgr"}.get(service.program, service.program)
    for path, line in lines_with_includes(service.config, service.host.files, partial(_text, service), kind):
        if line.value is not None and line.name not in INCLUDES:
            yield _StatedKey(path, line.number, line.key.rstrip(digits) if kind == "pgpool" else line.key)


def _pgbouncer_keys(service: HostService) -> Iterator[_StatedKey]:
    def read(path: str) -> Source | None:
        return Source(path, _text(service, path)) if path in service.host.files else None

    for line in parse_pgbouncer(service.config, read).lines:
        if not line.is_setting:
            continue
        if line.section in _LISTS:
            options = line.value.removesuffix(comment_after_options(line.value))
            yield from (
                _StatedKey(line.file, line.line, name, is_option=True) for name in options_of(options)
            )
        else:
            yield _StatedKey(line.file, line.line, line.name)


def _haproxy_keys(service: HostService) -> Iterator[_StatedKey]:
    """Yield the keywords in HAProxy's files, including those in every branch of an ``.if``.

    Section headers are skipped, because removing one would attach its lines to the previous section.
    """
    for path in (service.config, *service.more_configs):
        for number, line in enumerate(_text(service, path).split("\n"), start=1):
            try:
                words = split_words(line)
            except UnclosedQuoteError:
                continue
            if not words or words[0] in SECTION_KINDS:
                continue
            keyword = words[1] if words[0] in ("option", "timeout") and words[1:] else words[0]
            if re.fullmatch("[a-z][a-z0-9.-]+", keyword):
                yield _StatedKey(path, number, keyword)
