"""The scenarios of ``outlast chaos``. A scenario chooses only from the faults that the system supports."""

from __future__ import annotations

from typing import Final

from outlast._internal.experiments.campaigns.chaos import RANDOM_NODE, Choice, Scenario

_PRIMARY: Final = (
    Choice("process_kill", "primary", 3, {"process": "server"}),
    Choice("host_power_off", "primary", 2),
    Choice("host_restart", "primary", 2),
    Choice("host_frozen", "primary", 1),
    Choice("backend_terminate", "primary", 2),
)
_PRIMARY_LOST: Final = (
    Choice("host_power_off", "primary", 3, until_failover=True),
    Choice("host_frozen", "primary", 1, until_failover=True),
)
"""Faults that force a failover, because nothing can restart the server while its host is down or frozen."""

_MANAGER_LOST: Final = Choice("process_kill", "primary", 3, {"process": "manager"}, until_failover=True)
"""Kills the primary's cluster manager, so that its lease in the DCS expires while PostgreSQL keeps running."""

_NODES: Final = (
    Choice("process_kill", RANDOM_NODE, 3, {"process": "server"}),
    Choice("process_pause", RANDOM_NODE, 1, {"process": "server"}),
    Choice("host_restart", RANDOM_NODE, 2),
    Choice("host_frozen", RANDOM_NODE, 1),
    Choice("cpu_starve", RANDOM_NODE, 2, {"share_percent": 20.0}),
)
_STANDBYS: Final = (
    Choice("replay_pause", "one-standby", 1),
    Choice("walreceiver_block", "one-standby", 1),
)
_NODE_LOST: Final = (
    Choice("process_kill", RANDOM_NODE, 2, {"process": "server"}),
    Choice("host_restart", RANDOM_NODE, 1),
    Choice("host_power_off", RANDOM_NODE, 1),
)
_SUSTAINED: Final = (
    Choice("process_kill", RANDOM_NODE, 3, {"process": "server"}),
    Choice("host_restart", "one-standby", 2),
    Choice("net_delay", RANDOM_NODE, 1, {"delay_ms": 20.0}),
    Choice("cpu_starve", RANDOM_NODE, 1, {"share_percent": 50.0}),
)
_WIRES: Final = (
    Choice("net_partition", "one-standby", 2),
    Choice("net_partition", "primary", 2),
    Choice("net_partition", RANDOM_NODE, 1, {"kind": "one-way-in"}),
    Choice("net_partition", RANDOM_NODE, 1, {"kind": "one-way-out"}),
    Choice("net_partition", RANDOM_NODE, 1, {"kind": "dcs-only"}),
)
_STORE: Final = (
    Choice("dcs_kill", "dcs-leader", 3),
    Choice("dcs_kill", "dcs-member", 2),
    Choice("dcs_slow", "dcs-leader", 2),
    Choice("dcs_pause", "dcs-majority", 1),
    Choice("dcs_kill", "dcs-all", 1),
)
_STORE_LOST: Final = (
    Choice("dcs_kill", "dcs-leader", 3),
    Choice("dcs_kill", "dcs-member", 1),
    Choice("dcs_pause", "dcs-majority", 1),
)

_MEMBERS: Final = (
    Choice("process_kill", "primary", 3, {"process": "server"}),
    Choice("process_kill", RANDOM_NODE, 3, {"process": "server"}),
    Choice("process_stop", RANDOM_NODE, 1, {"process": "server"}),
    Choice("process_pause", RANDOM_NODE, 2, {"process": "server"}),
    Choice("host_power_off", RANDOM_NODE, 2),
    Choice("host_power_off", "majority", 1),
    Choice("host_frozen", RANDOM_NODE, 1),
    Choice("net_partition", "primary", 3),
    Choice("net_partition", RANDOM_NODE, 1, {"kind": "one-way-in"}),
    Choice("net_partition", RANDOM_NODE, 1, {"kind": "one-way-out"}),
    Choice("net_partition", RANDOM_NODE, 1, {"kind": "majority-ring"}),
    Choice("net_delay", RANDOM_NODE, 1, {"delay_ms": 100.0}),
    Choice("net_loss", RANDOM_NODE, 1, {"loss_percent": 20}),
    Choice("cpu_starve", RANDOM_NODE, 1, {"share_percent": 20.0}),
)

ALL: Final = Scenario(
    "inject all types of faults, some at the same time",
    (*_PRIMARY, _MANAGER_LOST, *_NODES, *_STANDBYS, *_WIRES, *_STORE),
    together=0.35,
)
ANY_NODE: Final = Scenario("repeatedly fail a randomly chosen node", _NODES, namesake=_NODE_LOST)
PRIMARY_FAILURE: Final = Scenario(
    "repeatedly fail the current primary to force failovers",
    (*_PRIMARY[:3], *_PRIMARY_LOST),
    namesake=_PRIMARY_LOST,
    checks={"leader_changes": 1},
)
NETWORK_PARTITION: Final = Scenario("partition nodes from the network, in one or both directions", _WIRES)
NETWORK_DELAY: Final = Scenario(
    "add 150 ms of network latency to a node",
    (
        Choice("net_delay", RANDOM_NODE, 2, {"delay_ms": 150.0}),
        Choice("net_delay", "primary", 1, {"delay_ms": 150.0}),
    ),
)
CASCADING: Final = Scenario(
    "fail several hosts one after another",
    (Choice("cascading", "majority", 2), Choice("cascading", "all", 1)),
)
ETCD_FAILURE: Final = Scenario("kill, pause or slow down DCS members", _STORE, namesake=_STORE_LOST)
MEMBERS: Final = Scenario(
    "inject all types of faults into a Raft group, some at the same time",
    _MEMBERS,
    together=0.35,
    workload="log",
    namesake=_NODE_LOST,
)
SUSTAINED_LOAD: Final = Scenario(
    "inject faults under heavy load, and check throughput and success rate between faults",
    _SUSTAINED,
    rate_per_s=1000.0,
    clients=16,
    checks={"throughput": 700, "success": 0.99},
)
HEALTH: Final = Scenario("run a light workload without injecting faults", rate_per_s=20.0)
