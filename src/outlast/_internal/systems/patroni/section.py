"""Declares the ``patroni`` section of a cluster file."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.sections import ClusterSection

PATRONI: Final[ClusterSection[Mapping[str, JsonValue]]] = ClusterSection(
    "patroni", dict, "settings to merge into Patroni's configuration", annotation=Mapping[str, JsonValue]
)

APPROXIMATED: Final = "(simulation)"
"""The ``file`` of a cluster's difference that describes an approximation by the simulator."""
