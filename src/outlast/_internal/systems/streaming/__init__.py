"""PostgreSQL streaming replication without a cluster manager. Outlast simulates the human operator."""

from outlast._internal.base.registry import Plugin

PLUGIN = Plugin(
    systems={"streaming": ".system:SYSTEM"},
    traits={"streaming": "outlast._internal.postgres.traits:SERVER_TRAITS"},
    containers={"streaming": ".containers:StreamingContainers"},
    importers={"helm-postgresql": ".helm_values:CHART"},
    presets="presets/*.yaml",
)
