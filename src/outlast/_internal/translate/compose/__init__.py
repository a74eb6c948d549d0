"""Imports, edits, exports and assesses Docker Compose projects."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    importers={"compose": ".importer.compose:ComposeImporter"},
    editors={"compose": ".editing:ComposeEditor"},
)
