"""Patroni's defaults. Source: its documentation, "YAML Configuration Settings" and "Dynamic Configuration Settings"."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.deployment.model.patroni_dynamic import DEFAULT_TIMING
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.lab.interfaces.defaults import DefaultsTable, RenderedSettings
from outlast._internal.postgres.servers.defaults import rendered_server, server_table
from outlast._internal.postgres.servers.settings import server_parameters, text
from outlast._internal.systems.etcd.defaults import rendered_members
from outlast._internal.systems.etcd.member import SMALL_HEAP
from outlast._internal.systems.patroni import section, settings
from outlast._internal.systems.patroni.sites import sites

_FAILOVER: Final = {
    **{name: str(seconds) for name, seconds in DEFAULT_TIMING.items()},
    "postgresql.use_pg_rewind": "off",
    "synchronous_mode": "off",
    "synchronous_mode_strict": "off",
    "synchronous_node_count": "1",
    "watchdog.mode": "automatic",
    "watchdog.safety_margin": "5",
    "failsafe_mode": "off",
    "maximum_lag_on_failover": "1048576",
    "maximum_lag_on_syncnode": "-1",
    "primary_start_timeout": "300",
    "primary_stop_timeout": "0",
    "check_timeline": "off",
    "postgresql.use_slots": "on",
    "member_slots_ttl": "30min",
}
PATRONI: Final = DefaultsTable(
    "Patroni",
    {
        **_FAILOVER,
        "log.level": "INFO",
        "watchdog.driver": "default",
        "restapi.verify_client": "none",
        "postgresql.use_unix_socket": "off",
        "postgresql.basebackup": "",
        "postgresql.create_replica_methods": '["basebackup"]',
        "bootstrap.method": "initdb",
    },
    tuple(_FAILOVER),
    r"scope|name|tags\..*|watchdog\.device|(restapi|postgresql)\.(listen|connect_address|authentication\..*)"
    r"|(restapi|ctl)\.(certfile|keyfile|cafile|cacert)|etcd3\.(hosts|protocol|cert|key|cacert)"
    r"|postgresql\.(data_dir|bin_dir|pgpass|custom_conf|recovery_conf\.restore_command)"
    r"|(bootstrap|postgresql)\.pgbackrest\..*",
)
SERVER_DEFAULTS: Final = {"wal_log_hints": "on", "wal_keep_size": "128MB"}
"""Patroni's own defaults for PostgreSQL parameters, where they differ from PostgreSQL's."""


def rendered(spec: ClusterSpec, major: int) -> list[RenderedSettings]:
    """Return the effective settings of Patroni, PostgreSQL and etcd, as rendered for the initial primary."""
    node = spec.primary()
    document = settings.node_document(spec, node, Path(), Credentials(defaultdict(str), Path()), Path())
    if spec.backup:
        document = settings.merge(settings.backup_document("pgbackrest"), document)
    document = settings.merge(settings.dynamic_document(spec, settings.timing(spec)), document)
    values = {
        name: value
        for name, value in _flattened(document)
        if not name.startswith(("bootstrap.dcs.", "postgresql.parameters."))
    }
    stated = {name for name, _ in _flattened(section.PATRONI.of(spec))} | {
        "synchronous_mode",
        "synchronous_mode_strict",
        "synchronous_node_count",
    }
    as_run, table = settings.as_run_on(spec, node), server_table(major)
    table = replace(table, defaults={**table.defaults, **SERVER_DEFAULTS})
    return [
        RenderedSettings(PATRONI, values, stated | ({"watchdog.mode"} if spec.watchdog else set())),
        rendered_server(as_run, server_parameters(as_run), table),
        rendered_members(spec, len(sites(spec)[0].dcs), SMALL_HEAP),
    ]


def _flattened(document: Mapping[str, object], prefix: str = "") -> Iterator[tuple[str, str]]:
    for key, value in document.items():
        if isinstance(value, Mapping):
            yield from _flattened(value, f"{prefix}{key}.")
        else:
            yield f"{prefix}{key}", json.dumps(value) if isinstance(value, list) else text(value)
