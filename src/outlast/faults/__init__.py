"""Faults. Each module injects, verifies and heals one fault."""
