"""raftlog, the Raft-replicated log, as a system under test. Each host of a lab runs ``python -m raftlog``."""

from outlast._internal.base.registry import Plugin

PLUGIN = Plugin(
    systems={"raftlog": ".system:SYSTEM"},
    traits={"raftlog": ".traits:TRAITS"},
    presets="presets/*.yaml",
    clients={"kv/raftlog": ".client:KV_CLIENT"},
    drills="drills/*/*.yaml",
    suites="suites/*.yaml",
    exporter_probes={"raftlog": ".exporter:PROBES"},
    dashboards={"raft": ".dashboard:BOARD"},
)
