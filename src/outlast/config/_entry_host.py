"""The name of the fault target that means "the host that holds the address to which clients first connect"."""

from __future__ import annotations

ENTRY_HOST = "entry-host"
