"""Faults on clusters that are not ours: only those that were allowed by name and are undone without the tool."""
