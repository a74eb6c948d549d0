"""Disk faults: a disk is full, slow or read-only, or loses power."""
