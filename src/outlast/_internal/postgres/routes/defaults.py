"""The defaults of HAProxy and PgBouncer. Source: HAProxy's configuration manual; pgbouncer(5)."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, ServiceSpec
from outlast._internal.lab.interfaces.base import Role
from outlast._internal.lab.interfaces.defaults import DefaultsTable, RenderedSettings, assignments
from outlast._internal.postgres.routes.haproxy import config_text
from outlast._internal.postgres.routes.haproxy_spec import HAPROXY_SECTION, HaproxySpec
from outlast._internal.postgres.routes.pgbouncer import pgbouncer_config
from outlast._internal.postgres.section import PGBOUNCER_SECTION

_HAPROXY_FAILOVER: Final = {
    "on-marked-down": "",
    "inter": "2s",
    "fall": "3",
    "rise": "2",
    "fastinter": "",
    "downinter": "",
    "timeout check": "",
    "timeout connect": "",
    "timeout queue": "",
    "timeout client": "",
    "timeout server": "",
    "retries": "3",
    "use_backend": "",
    "write_check": "",
    "read_check": "",
}
HAPROXY: Final = DefaultsTable(
    "HAProxy",
    {
        **_HAPROXY_FAILOVER,
        "maxconn": "",
        "server maxconn": "0",
        "balance": "roundrobin",
        "hard-stop-after": "",
        "no strict-limits": "off",
        "option allbackups": "off",
    },
    tuple(_HAPROXY_FAILOVER),
    "bind|server|mode|log|stats|option httpchk|http-check",
)
_HAPROXY_KEYS: Final = {"shutdown_sessions": "on-marked-down"}

_PGBOUNCER_FAILOVER: Final = {
    "server_login_retry": "15",
    "server_connect_timeout": "15",
    "tcp_user_timeout": "0",
    "query_wait_timeout": "120",
    "pool_mode": "session",
    "query_timeout": "0",
    "server_check_delay": "30",
    "server_lifetime": "3600",
    "server_idle_timeout": "600",
    "server_fast_close": "0",
}
PGBOUNCER: Final = DefaultsTable(
    "PgBouncer",
    {
        **_PGBOUNCER_FAILOVER,
        "max_client_conn": "100",
        "default_pool_size": "20",
        "ignore_startup_parameters": "",
        "log_connections": "1",
        "log_disconnections": "1",
        "auth_type": "md5",
        "client_tls_sslmode": "disable",
        "server_tls_sslmode": "disable",
    },
    tuple(_PGBOUNCER_FAILOVER),
    r"listen_(addr|port)|unix_socket_dir|auth_file|(client|server)_tls_(cert|key|ca)_file",
)


def rendered_pgbouncer(spec: ClusterSpec, service: ServiceSpec) -> list[RenderedSettings]:
    """Return the settings with which a lab runs PgBouncer, for comparison with PgBouncer's defaults."""
    section = pgbouncer_config(spec, service, "").partition("[pgbouncer]")[2]
    return [RenderedSettings(PGBOUNCER, assignments(section), PGBOUNCER_SECTION.of(spec))]


def rendered_haproxy(spec: ClusterSpec, service: ServiceSpec) -> list[RenderedSettings]:
    """Return the settings with which a lab runs HAProxy, for comparison with HAProxy's defaults."""
    conf = config_text(spec, service, dict.fromkeys((Role.PRIMARY, Role.STANDBY)), metrics=False)
    usual = asdict(HaproxySpec())
    changed = [name for name, value in asdict(HAPROXY_SECTION.of(spec)).items() if value != usual[name]]
    checks = {
        "write_check": HAPROXY_SECTION.of(spec).write_check,
        "read_check": HAPROXY_SECTION.of(spec).read_check,
    }
    stated = {*checks, *(_HAPROXY_KEYS.get(name, name.replace("_", " ")) for name in changed)}
    return [RenderedSettings(HAPROXY, dict(_directives(conf)) | checks, stated)]


def _directives(conf: str) -> Iterator[tuple[str, str]]:
    """Yield the directives in the sections of haproxy.cfg, and each option of default-server, with their values."""
    for words in (line.split() for line in conf.splitlines() if line.startswith(" ") and line.strip()):
        if words[0] == "default-server":
            for name, value in zip(words[1::2], words[2::2], strict=True):
                yield ("server maxconn" if name == "maxconn" else name), value
        else:
            length = 2 if words[0] in ("timeout", "option", "no") else 1
            yield " ".join(words[:length]), " ".join(words[length:]) or "on"
