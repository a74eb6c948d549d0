"""PostgreSQL streaming replication without a cluster manager. Outlast simulates the human operator."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    systems={"streaming": ".system:SYSTEM"},
    traits={"streaming": "outlast.plugins.postgres.traits:SERVER_TRAITS"},
    containers={"streaming": ".containers:StreamingContainers"},
    importers={"helm-postgresql": ".helm_values:CHART"},
    presets="presets/*.yaml",
)
