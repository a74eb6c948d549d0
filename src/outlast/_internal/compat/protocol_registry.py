"""The tables of protocol clients that earlier releases had."""

from __future__ import annotations

from typing import Any

from outlast._internal.drill.workloads.protocol_registry import spoken


def __getattr__(name: str) -> Any:
    """Provide ``CLIENTS`` and ``READERS`` for code written for release 0.3. Both are keyed by (workload, protocol)."""
    if name not in ("CLIENTS", "READERS"):
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    member = "make" if name == "CLIENTS" else "read"
    return {pair: part for pair, factory in spoken().items() if (part := getattr(factory, member))}
