"""Docker Compose projects: read as a cluster, or written from one."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    importers={"compose": ".importer.compose:ComposeImporter"},
    editors={"compose": ".editing:ComposeEditor"},
)
