"""Pgpool-II's defaults. Source: Pgpool-II 4.3 manual, "Server Configuration", and its sample pgpool.conf."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.defaults import DefaultsTable, RenderedSettings, assignments
from outlast._internal.systems.pgpool import section, settings
from outlast._internal.systems.streaming import defaults as servers

_FAILOVER: Final = {
    "health_check_period": "0",
    "failover_on_backend_error": "on",
    "health_check_timeout": "20",
    "health_check_max_retries": "0",
    "health_check_retry_delay": "1",
    "connect_timeout": "10000",
    "search_primary_node_timeout": "300",
    "failover_command": "",
    "follow_primary_command": "",
    "sr_check_period": "10",
    "auto_failback": "off",
    "detach_false_primary": "off",
    "backend_flag": "ALLOW_TO_FAILOVER",
    "use_watchdog": "off",
    "wd_interval": "10",
    "wd_heartbeat_keepalive": "2",
    "wd_heartbeat_deadtime": "30",
    "wd_priority": "1",
}
PGPOOL: Final = DefaultsTable(
    "Pgpool-II",
    {
        **_FAILOVER,
        "backend_clustering_mode": "streaming_replication",
        "backend_weight": "1",
        "enable_pool_hba": "off",
        "num_init_children": "32",
        "max_pool": "4",
        "load_balance_mode": "on",
        "statement_level_load_balance": "off",
        "recovery_1st_stage_command": "",
        "log_min_messages": "warning",
        "logging_collector": "off",
        "log_rotation_age": "1d",
        "log_rotation_size": "10MB",
        "ssl": "off",
    },
    tuple(_FAILOVER),
    r"(pcp_)?(listen_addresses|port)|.*socket_dir(ectories)?|pid_file_name|logdir|work_dir|log_directory|log_filename"
    r"|memqcache_oiddir"
    r"|pool_passwd|(sr_check|health_check|recovery|wd_lifecheck)_(user|database|dbname)|ssl_(cert|key|ca_cert)"
    r"|(backend_(hostname|port|application_name|data_directory)|(heartbeat_)?hostname|(wd|pgpool|heartbeat)_port)\d+"
    r"|delegate_(IP|ip)|(if_up|if_down|arping)_cmd|ping_path",
)


def rendered(spec: ClusterSpec, major: int) -> list[RenderedSettings]:
    """Return the settings with which a lab runs its first Pgpool-II instance and its PostgreSQL servers."""
    conf = settings.pgpool_conf(spec, settings.balancers(spec)[0], watchdog=settings.uses_watchdog(spec))
    stated = {*section.PGPOOL.of(spec), "use_watchdog"}
    return [RenderedSettings(PGPOOL, assignments(conf), stated), *servers.rendered(spec, major)]
