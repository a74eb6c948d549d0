"""Defines a cluster spec's ``cloudnative`` section, which holds settings read from a CloudNativePG resource.

Every command imports this module, so keep it small.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.sections import ClusterSection
from outlast._internal.base.config.traits import SystemTraits

SYSTEM: Final = "cloudnative-pg"
TRAITS: Final = SystemTraits(title="CloudNativePG", adapts_sync=True, runs_user_files=True)
SECTION: Final[ClusterSection[Mapping[str, JsonValue]]] = ClusterSection(
    "cloudnative",
    dict,
    "what an assessment has read from a CloudNativePG resource; it cannot be set",
    annotation=Mapping[str, JsonValue],
)
