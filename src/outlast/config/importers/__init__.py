"""Turns a user's configuration files into a cluster file, with a note for each of their lines.

    files ─▶ importers ─▶ draft ─▶ adapted to this machine ─▶ ClusterSpec and notes

A new format is an ``Importer`` that a plugin lists.
"""
