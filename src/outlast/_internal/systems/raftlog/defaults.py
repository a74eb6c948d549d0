"""raftlog's defaults. Source: raftlog/config.py."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.defaults import DefaultsTable, RenderedSettings, assignments
from outlast._internal.systems.raftlog import settings

RAFTLOG: Final = DefaultsTable(
    "raftlog",
    {"profile": "default", "shards": "1", "allow_plaintext": "false", settings.NO_FSYNC: "0"},
    (settings.NO_FSYNC, "profile"),
    "cluster|node_id|data_dir|id|kafka|peer|admin|published|published_listen",
)


def rendered(spec: ClusterSpec, _major: int = 0) -> list[RenderedSettings]:
    """Return the settings with which a lab runs a raftlog node, for comparison with raftlog's defaults."""
    conf = settings.config(spec, spec.primary(), {node.name: 0 for node in spec.nodes})
    values = {name: value.strip('"') for name, value in assignments(conf).items()}
    values[settings.NO_FSYNC] = str(int(not spec.fsync))
    return [RenderedSettings(RAFTLOG, values, ("shards", settings.NO_FSYNC))]
