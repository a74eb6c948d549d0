"""The values that repmgr's settings accept.

Sources: repmgr's configdata.c and configfile.c, and libpq's fe-connect.c.
"""

from __future__ import annotations

import re
from difflib import get_close_matches
from typing import Final

REQUIRED: Final = ("node_id", "node_name", "conninfo", "data_directory")
"""The settings without which repmgr 4 and later refuse a file."""
LEAST: Final = {
    "node_id": 1,
    "priority": 0,
    "log_status_interval": 0,
    "promote_check_timeout": 1,
    "promote_check_interval": 1,
    "primary_follow_timeout": 1,
    "standby_follow_timeout": 1,
    "shutdown_check_timeout": 1,
    "standby_reconnect_timeout": 1,
    "wal_receive_check_timeout": 1,
    "node_rejoin_timeout": 1,
    "archive_ready_warning": 1,
    "archive_ready_critical": 1,
    "replication_lag_warning": 1,
    "replication_lag_critical": 1,
    "witness_sync_interval": 1,
    "monitor_interval_secs": 1,
    "reconnect_attempts": 0,
    "reconnect_interval": 0,
    "degraded_monitoring_timeout": -1,
    "async_query_timeout": 0,
    "primary_notification_timeout": 0,
    "repmgrd_standby_startup_timeout": 0,
    "sibling_nodes_disconnect_timeout": 0,
    "election_rerun_interval": 1,
    "child_nodes_check_interval": 1,
    "child_nodes_disconnect_min_count": -1,
    "child_nodes_connected_min_count": -1,
    "child_nodes_disconnect_timeout": 0,
}
"""The integer settings, each with its minimum value."""
SWITCHES: Final = (
    "use_replication_slots",
    "use_primary_conninfo_password",
    "monitoring_history",
    "standby_disconnect_on_failover",
    "primary_visibility_consensus",
    "always_promote",
    "child_nodes_connected_include_witness",
)
CONNECTION_KEYWORDS: Final = (
    *(
        "host",
        "hostaddr",
        "port",
        "dbname",
        "user",
        "password",
        "passfile",
        "service",
        "options",
        "replication",
    ),
    *("connect_timeout", "tcp_user_timeout", "target_session_attrs", "load_balance_hosts", "client_encoding"),
    *("application_name", "fallback_application_name", "min_protocol_version", "max_protocol_version"),
    *("keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count"),
    *("sslmode", "sslnegotiation", "sslcompression", "sslcert", "sslkey", "sslcertmode", "sslpassword"),
    *("sslrootcert", "sslcrl", "sslcrldir", "sslsni", "sslkeylogfile", "requiressl"),
    *(
        "ssl_min_protocol_version",
        "ssl_max_protocol_version",
        "channel_binding",
        "require_auth",
        "requirepeer",
    ),
    *("gssencmode", "krbsrvname", "gsslib", "gssdelegation", "scram_client_key", "scram_server_key"),
    *("oauth_issuer", "oauth_client_id", "oauth_client_secret", "oauth_scope", "authtype", "tty"),
)
"""The connection keywords of all libpq releases up to 18."""

_GREATEST: Final = 2**31 - 1
_SWITCH_WORDS: Final = ("true", "false", "on", "off", "yes", "no", "1", "0")
_CHECK_TYPES: Final = ("ping", "connection", "query")
_OTHER_SPELLINGS: Final = {"username": "user", "database": "dbname", "hostname": "host"}
"""Keywords of other database drivers, mapped to libpq's equivalents."""


def objection(key: str, text: str) -> str:
    """Return a description of the valid values if repmgr rejects ``text`` for the setting ``key``.

    The result is "" if the value is valid, or if this module does not know the setting.
    """
    if key in LEAST and text and not _is_integer(text, LEAST[key]):
        return f"an integer from {LEAST[key]} to {_GREATEST}"
    if key in SWITCHES and text.lower() not in _SWITCH_WORDS:
        return "true or false"
    if key == "connection_check_type" and text.lower() not in _CHECK_TYPES:
        return "ping, connection or query"
    return ""


def _is_integer(text: str, least: int) -> bool:
    """Return whether a text starts with an integer in the valid range. repmgr ignores what follows the digits."""
    digits = re.match(r"\s*[-+]?[0-9]{1,30}", text)
    return digits is not None and least <= int(digits[0]) <= _GREATEST


def keyword_meant(word: str) -> str:
    """Return the libpq connection keyword that ``word`` was probably meant to be, or "".

    The result is "" if the word is a known keyword, resembles none, or may be a keyword of a newer libpq.
    """
    if word in CONNECTION_KEYWORDS:
        return ""
    word = word.lower()
    if word in _OTHER_SPELLINGS:
        return _OTHER_SPELLINGS[word]
    for keyword in CONNECTION_KEYWORDS:
        if sorted(word) == sorted(keyword):
            return keyword
    for keyword in get_close_matches(word, CONNECTION_KEYWORDS, n=1, cutoff=0.85):
        is_extension = keyword in word and len(word) > len(keyword) + 1
        if not is_extension:
            return keyword
    return ""
