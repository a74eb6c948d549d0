"""Converts a user's configuration files to a cluster file, with notes on how each line was handled.

    files ─▶ importers ─▶ draft ─▶ adapted to this machine ─▶ ClusterSpec and notes

The draft collects what the importers have read until all files are done.
To support a new format, implement ``Importer`` and register it in a plugin.
"""
