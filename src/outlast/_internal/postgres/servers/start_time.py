"""Identifies a server by the time at which it started."""

from __future__ import annotations

from typing import Final

SERVER_START: Final = "concat('@', extract(epoch FROM pg_postmaster_start_time()))"
"""SQL for "@" plus the server's start time, which distinguishes servers that report the same address.

``history.server_names`` converts the result to a node name.
"""
