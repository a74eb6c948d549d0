"""Durability checkers: lost writes, split brain, diverged replicas and restores."""
