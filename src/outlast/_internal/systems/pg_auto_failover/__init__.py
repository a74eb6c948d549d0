"""PostgreSQL managed by pg_auto_failover: one monitor, and a keeper (pg_autoctl) for each server."""

from outlast._internal.base.registry import MachineProgram, Plugin

PLUGIN = Plugin(
    systems={"pg_auto_failover": ".system:SYSTEM"},
    traits={"pg_auto_failover": ".traits:TRAITS"},
    sections={"pg_auto_failover": ".section:PG_AUTO_FAILOVER"},
    services={"monitor": ".system:MonitorService"},
    attachments={"pg_auto_failover": ".attachment:MonitorAttachment"},
    containers={"pg_auto_failover": ".containers:PgAutoFailoverContainers"},
    presets="presets/*.yaml",
    drills="drills/*/*.yaml",
    drill_formats={".pgaf": ".pgaf.runner:load_run"},
    suites="suites/*.yaml",
    programs={"pg_autoctl": MachineProgram("pg-auto-failover-cli", "pg_auto_failover clusters", rank=40)},
    exporter_probes={"pg_auto_failover": ".exporter:PROBES"},
    dashboards={"pg-auto-failover": ".dashboard:BOARD"},
    editors={"pg_auto_failover": ".editing:AutoctlEditor"},
)
