"""Parsers of configuration formats. Each returns the values and the line number of each key.

A parser does no file I/O and knows nothing about clusters. Invalid YAML, JSON or TOML raises ReadError.
"""
