"""Backups and the WAL archive, with pgBackRest."""
