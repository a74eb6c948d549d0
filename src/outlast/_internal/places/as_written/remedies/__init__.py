"""Turns a finding into advice and into diffs of the user's files."""
