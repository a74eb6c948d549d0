"""PostgreSQL under pg_auto_failover: a monitor that decides, and a keeper beside each server that obeys."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    systems={"pg_auto_failover": ".system:SYSTEM"},
    services={"monitor": ".system:MonitorService"},
    presets="presets/*.yaml",
    drills="drills/*/*.yaml",
    drill_formats={".pgaf": ".pgaf.runner:load_run"},
    suites="suites/*.yaml",
)
