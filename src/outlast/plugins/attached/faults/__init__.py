"""Faults for attached clusters. Each must be allowed by name, and heals even if Outlast exits."""
