"""Imports and edits Docker Compose projects."""

from outlast._internal.base.registry import Plugin

PLUGIN = Plugin(
    importers={"compose": ".importer:ComposeImporter"},
    editors={"compose": ".editing:ComposeEditor"},
)
