"""Finds mistakes in the user's files. ``rule.py`` defines the type of a rule, and ``catalog.py`` finds them all."""
