"""The symbolic target for the host of the clients' entry point."""

from __future__ import annotations

ENTRY_HOST = "entry-host"
