"""The values that PgBouncer's enumerated and numeric settings accept. Sources: its main.c; libusual's cfparser.c."""

from __future__ import annotations

import re
from typing import Final

_SSL_MODES: Final = ("disable", "allow", "prefer", "require", "verify-ca", "verify-full")
_CHOICES: Final = {
    "pool_mode": ("session", "transaction", "statement"),
    "auth_type": ("scram-sha-256", "md5", "cert", "hba", "pam", "ldap", "plain", "trust", "any"),
    "client_tls_sslmode": _SSL_MODES,
    "server_tls_sslmode": _SSL_MODES,
}
_SWITCHES: Final = (
    *(
        "application_name_add_host",
        "disable_pqexec",
        "log_connections",
        "log_disconnections",
        "log_pooler_errors",
    ),
    *("log_stats", "server_fast_close", "server_reset_query_always", "server_round_robin", "so_reuseport"),
    *("syslog", "tcp_keepalive"),
)
_INTEGERS: Final = (
    *("default_pool_size", "min_pool_size", "reserve_pool_size", "listen_backlog", "listen_port", "pkt_buf"),
    *(
        "max_client_conn",
        "max_db_connections",
        "max_user_connections",
        "max_packet_size",
        "max_prepared_statements",
    ),
    *("sbuf_loopcnt", "stats_period", "tcp_defer_accept", "tcp_keepcnt", "tcp_keepidle", "tcp_keepintvl"),
    *("tcp_socket_buffer", "tcp_user_timeout", "unix_socket_mode", "verbose"),
)
_TIMES: Final = (
    *(
        "autodb_idle_timeout",
        "cancel_wait_timeout",
        "client_idle_timeout",
        "client_login_timeout",
        "dns_max_ttl",
    ),
    *(
        "dns_nxdomain_ttl",
        "dns_zone_check_period",
        "idle_transaction_timeout",
        "query_timeout",
        "query_wait_timeout",
    ),
    *("reserve_pool_timeout", "server_check_delay", "server_connect_timeout", "server_idle_timeout"),
    *("server_lifetime", "server_login_retry", "suspend_timeout"),
)
TYPED_SETTINGS: Final = frozenset({*_CHOICES, *_SWITCHES, *_INTEGERS, *_TIMES})
_INTEGER: Final = re.compile(r"[-+]?(0x[0-9a-f]+|0[0-7]*|[1-9][0-9]*)", re.IGNORECASE)
_SECONDS: Final = re.compile(
    r"\+?(([0-9]+(\.[0-9]*)?|\.[0-9]+)(e[-+]?[0-9]+)?|0x[0-9a-f]+)|-0", re.IGNORECASE
)


def expected_instead(name: str, value: str) -> str:
    """Describe the valid values of a general setting if ``value`` is known to be invalid. Otherwise return ""."""
    if name in _CHOICES and value.lower() not in _CHOICES[name]:
        return f"one of {', '.join(_CHOICES[name])}"
    if name in _SWITCHES and not _INTEGER.fullmatch(value):
        return "0 or 1"
    if name in _INTEGERS and not _INTEGER.fullmatch(value):
        return "a whole number without a unit"
    if name in _TIMES and not _SECONDS.fullmatch(value):
        return "a number of seconds without a unit"
    return ""
