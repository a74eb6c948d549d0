"""Parsers of configuration formats. Each returns plain JSON values and the line number of each key.

A parser does no file I/O and knows nothing about clusters. It raises ReadError for invalid input.
"""
