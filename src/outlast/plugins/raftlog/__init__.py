"""The Raft-replicated log as a system under test: ``python -m raftlog`` on hosts of a lab."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    systems={"raftlog": ".system:SYSTEM"},
    presets="presets/*.yaml",
    drills="drills/*/*.yaml",
    suites={
        "raft-cascading": ".suites.raft_cascading",
        "raft-failure": ".suites.raft_failure",
        "raft-groups": ".suites.raft_groups",
        "raft-growth": ".suites.raft_growth",
        "raft-network": ".suites.raft_network",
        "raft-recovery": ".suites.raft_recovery",
        "raft-shards": ".suites.raft_shards",
        "raft-soak": ".suites.raft_soak",
        "raft-transactions": ".suites.raft_transactions",
        "registers": ".suites.registers",
    },
    clients={"kv/raftlog": ".client:KV_CLIENT"},
)
