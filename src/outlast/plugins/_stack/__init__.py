"""Runs the user's own files, unchanged, on sealed hosts that have the same names, addresses and paths."""
