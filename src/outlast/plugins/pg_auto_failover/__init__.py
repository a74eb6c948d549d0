"""PostgreSQL under pg_auto_failover: a monitor that decides, and a keeper beside each server that obeys."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    systems={"pg_auto_failover": ".system:SYSTEM"},
    traits={"pg_auto_failover": ".traits:TRAITS"},
    sections={"pg_auto_failover": ".section:PG_AUTO_FAILOVER"},
    services={"monitor": ".system:MonitorService"},
    attachments={"pg_auto_failover": ".attachment:MonitorAttachment"},
    presets="presets/*.yaml",
    drills="drills/*/*.yaml",
    drill_formats={".pgaf": ".pgaf.runner:load_run"},
    suites="suites/*.yaml",
)
