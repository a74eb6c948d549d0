"""Faults of a host: powered off, restarted, frozen or out of memory."""
