"""PostgreSQL streaming replication without a manager: Outlast does what an operator would."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    systems={"streaming": ".system:SYSTEM"},
    traits={"streaming": "outlast.plugins.postgres.section:SERVER_TRAITS"},
    presets="presets/*.yaml",
)
