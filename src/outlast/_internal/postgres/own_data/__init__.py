"""Loads the user's own SQL files and pg_dump archives into a new lab.

Outlast sends the statements itself, because psql would also run a file's shell commands and connect to any server
that the file names.
"""
