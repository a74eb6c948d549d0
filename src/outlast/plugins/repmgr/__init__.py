"""PostgreSQL under repmgr and its daemon, repmgrd."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    systems={"repmgr": ".system:SYSTEM"},
    presets="presets/*.yaml",
)
