"""Faults for attached clusters. Each needs the user's permission, and is undone even if Outlast exits."""
