"""The section ``repmgr`` of a cluster file."""

from __future__ import annotations

from typing import Final

from outlast.sdk import ClusterSection, ProgramSettings

REPMGR: Final[ClusterSection[ProgramSettings]] = ClusterSection(
    "repmgr",
    dict,
    "repmgr.conf settings for failover, fencing and connections",
    annotation=ProgramSettings,
)
