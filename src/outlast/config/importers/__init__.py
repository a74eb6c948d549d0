"""Turns a user's configuration files into a cluster file, with a note for each of their lines.

    files ─▶ importers, one a format ─▶ draft ─▶ what this machine has ─▶ ClusterSpec and notes

A new format is an ``Importer`` that a plugin lists.
"""
