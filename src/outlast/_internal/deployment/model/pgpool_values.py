"""The values that Pgpool-II's settings accept. Source: its pool_config_variables.c, in releases 4.2 to 4.7.

A value counts as valid if any of those releases, or an older release, accepts it.
"""

from __future__ import annotations

from collections.abc import Sequence
from difflib import get_close_matches
from typing import Final, NamedTuple

from outlast._internal.deployment.formats.conf_units import as_number

_INT_MAX: Final = 2**31 - 1
_LONG_MAX: Final = 2**63 - 1
_DIGITS: Final = "0123456789"
_MISSPELLING_LIKENESS: Final = 0.8


class PgpoolInteger(NamedTuple):
    """The limits of an integer setting. ``unit`` is the default unit, or "" if the setting takes no unit."""

    unit: str = ""
    least: int = 0
    most: int = _INT_MAX

    def accepts(self, value: str) -> bool:
        """Return whether a value is a number within the limits."""
        number = as_number(value, self.unit)
        return number is not None and self.least <= number <= self.most

    @property
    def description(self) -> str:
        """A description of the accepted values, for messages."""
        limits = f"of at least {self.least}" if self.most >= _INT_MAX else f"from {self.least} to {self.most}"
        if not self.unit:
            return f"a whole number {limits}, without a unit"
        units = "B, kB, MB, GB or TB" if self.unit == "B" else "ms, s, min, h or d"
        return f"a number {limits}, whose unit may be {units}"


_PORT: Final = PgpoolInteger(least=1024, most=65535)
_COUNT: Final = PgpoolInteger()
_POSITIVE: Final = PgpoolInteger(least=1)
_SECONDS: Final = PgpoolInteger("s")
_HEALTH_INTEGERS: Final = {
    "connect_timeout": PgpoolInteger("ms"),
    "health_check_max_retries": _COUNT,
    "health_check_period": _SECONDS,
    "health_check_retry_delay": _SECONDS,
    "health_check_timeout": _SECONDS,
}
NUMBERED_INTEGERS: Final = {
    **_HEALTH_INTEGERS,
    "backend_port": _PORT,
    "heartbeat_port": _PORT,
    "pgpool_port": _PORT,
    "wd_port": _PORT,
}
"""The integer settings whose names end in a server's or a watchdog member's number, as in ``backend_port0``."""
INTEGERS: Final = {
    # These settings accept a unit only in their per-server form, such as health_check_period0.
    **dict.fromkeys(_HEALTH_INTEGERS, _COUNT),
    "authentication_timeout": _SECONDS,
    "auto_failback_interval": _SECONDS,
    "child_life_time": _SECONDS,
    "child_max_connections": _COUNT,
    "client_idle_limit": _SECONDS,
    "client_idle_limit_in_recovery": PgpoolInteger("s", least=-1),
    "connection_life_time": _SECONDS,
    "delay_threshold": PgpoolInteger("B", most=_LONG_MAX),
    "listen_backlog_multiplier": _POSITIVE,
    "log_rotation_age": PgpoolInteger("min"),
    "max_pool": _COUNT,
    "memqcache_cache_block_size": PgpoolInteger("B", least=512),
    "memqcache_expire": _SECONDS,
    "memqcache_max_num_cache": _COUNT,
    "memqcache_maxcache": PgpoolInteger("B"),
    "memqcache_memcached_port": _COUNT,
    "memqcache_total_size": PgpoolInteger("B", most=_LONG_MAX),
    "num_init_children": _POSITIVE,
    "pcp_port": _PORT,
    "port": _PORT,
    "recovery_timeout": _SECONDS,
    "relcache_expire": PgpoolInteger("s", most=_LONG_MAX),
    "relcache_size": _COUNT,
    "reserved_connections": _COUNT,
    "search_primary_node_timeout": _SECONDS,
    "sr_check_period": _SECONDS,
    "wd_heartbeat_deadtime": PgpoolInteger("s", least=1),
    "wd_heartbeat_keepalive": PgpoolInteger("s", least=1),
    "wd_interval": _SECONDS,
    "wd_life_point": _COUNT,
    "wd_priority": _COUNT,
}
_LEVELS: Final = (
    *("debug", "debug1", "debug2", "debug3", "debug4", "debug5"),
    *("info", "notice", "warning", "error", "log", "fatal", "panic"),
)
CHOICES: Final[dict[str, Sequence[str]]] = {
    "backend_clustering_mode": (
        "streaming_replication",
        "native_replication",
        "logical_replication",
        "snapshot_isolation",
        "slony",
        "raw",
    ),
    "client_min_messages": _LEVELS,
    "disable_load_balance_on_write": ("off", "transaction", "trans_transaction", "always", "dml_adaptive"),
    "log_error_verbosity": ("terse", "default", "verbose"),
    "log_min_messages": _LEVELS,
    "log_standby_delay": ("always", "if_over_threshold", "none"),
    "memqcache_method": ("shmem", "memcached"),
    "relcache_query_target": ("primary", "load_balance_node", "master"),
    "syslog_facility": tuple(f"local{number}" for number in range(8)),
    "wd_lifecheck_method": ("heartbeat", "query", "external"),
}
"""The valid values of each enumerated setting. They are not case-sensitive."""
FLAGS: Final = ("ALLOW_TO_FAILOVER", "DISALLOW_TO_FAILOVER", "ALWAYS_PRIMARY", "ALWAYS_MASTER")
"""The valid flags in ``backend_flag``, which must be in upper case."""
SWITCHES: Final = (
    "allow_clear_text_frontend_auth",
    "allow_multiple_failover_requests_from_node",
    "allow_sql_comments",
    "auto_failback",
    "check_unlogged_table",
    "clear_memqcache_on_escalation",
    "connection_cache",
    "detach_false_primary",
    "enable_consensus_with_half_votes",
    "enable_pool_hba",
    "enable_shared_relcache",
    "failover_if_affected_tuples_mismatch",
    "failover_on_backend_error",
    "failover_on_backend_shutdown",
    "failover_require_consensus",
    "failover_when_quorum_exists",
    "ignore_leading_white_space",
    "insert_lock",
    "load_balance_mode",
    "log_client_messages",
    "log_connections",
    "log_disconnections",
    "log_hostname",
    "log_per_node_statement",
    "log_statement",
    "log_truncate_on_rotation",
    "logging_collector",
    "memory_cache_enabled",
    "memqcache_auto_cache_invalidation",
    "prefer_lower_delay_standby",
    "replicate_select",
    "replication_stop_on_mismatch",
    "serialize_accept",
    "ssl",
    "ssl_prefer_server_ciphers",
    "statement_level_load_balance",
    "use_watchdog",
    "wd_remove_shutdown_nodes",
)


def integer_of(key: str) -> PgpoolInteger | None:
    """Return the limits of a setting, or None if it is not a known integer."""
    name = key.rstrip(_DIGITS)
    return INTEGERS.get(key) if name == key else NUMBERED_INTEGERS.get(name)


def is_flags(key: str) -> bool:
    """Return whether a setting holds the flags of a backend."""
    return key != "backend_flag" and key.rstrip(_DIGITS) == "backend_flag"


def likely_meant(word: str, known: Sequence[str]) -> list[str]:
    """Return the known words that ``word`` abbreviates or misspells.

    The list is empty if ``word`` is a known word followed by ``_`` and more text. Such a word may be valid in a newer
    release.
    """
    by_lower_case = {name.lower(): name for name in known}
    word = word.strip().lower()
    if word in by_lower_case:
        return [by_lower_case[word]]
    if any(word.startswith(f"{name}_") for name in by_lower_case):
        return []
    longer = [name for name in by_lower_case if name.startswith(word)]
    similar = longer or get_close_matches(word, by_lower_case, cutoff=_MISSPELLING_LIKENESS)
    return [by_lower_case[name] for name in similar]
