"""The Raft-replicated log as a system under test: ``python -m raftlog`` on hosts of a lab."""

from outlast.registry import Plugin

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
