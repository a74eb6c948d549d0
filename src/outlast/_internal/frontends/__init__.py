"""Parses options and shows results: the command line, the Python API, the live page and the pytest plugin."""
