"""Reads the user's files into a ``Stack``, which is one cluster's hosts, and derives facts from it."""
