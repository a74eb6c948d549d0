"""Loads the user's own SQL files and pg_dump archives into a new lab.

Outlast sends the statements itself. psql would also run a file's shell commands, and connect wherever it says.
"""
