"""Lists the targets that a fault accepts, without regard to any particular cluster.

``target_validation.py`` validates a target for a particular cluster.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.drill import ENTRY_HOST, WATCHDOG_LEADER, WATCHDOG_STANDBY
from outlast._internal.drill.faults.base import Fault
from outlast._internal.drill.faults.scope import Scope

SYMBOLIC: Final[Mapping[str, tuple[Scope, str]]] = {
    "primary": (Scope.PRIMARY, "the current primary"),
    "one-standby": (Scope.STANDBY, "a random standby"),
    "sync-standby": (Scope.STANDBY, "a synchronous standby"),
    "minority": (Scope.NODES, "fewer than half of the nodes"),
    "majority": (Scope.NODES, "more than half of the nodes"),
    "all": (Scope.NODES, "all nodes"),
    "dcs-leader": (Scope.DCS, "the leader of the DCS (etcd)"),
    "dcs-member": (Scope.DCS, "one DCS member"),
    "dcs-majority": (Scope.DCS, "more than half of the DCS members"),
    "dcs-all": (Scope.DCS, "all DCS members"),
    "monitor": (Scope.MONITOR, "the pg_auto_failover monitor"),
    WATCHDOG_LEADER: (Scope.SERVICE, "the balancer that is the watchdog leader"),
    WATCHDOG_STANDBY: (Scope.SERVICE, "a balancer that is a watchdog standby"),
    ENTRY_HOST: (
        Scope.SERVICE,
        "the host that has the clients' address now, where your files run as written or the hosts are attached",
    ),
    "client": (Scope.CLIENT, "the host that runs the workload"),
}
"""The targets that are named by role instead of by host name. Each maps to (kinds of host, description)."""


def valid_targets(kind: Fault) -> dict[str, str]:
    """Return a fault's targets with their meanings. Words in capitals are placeholders for the user's names."""
    targets = {name: meaning for name, (hosts, meaning) in SYMBOLIC.items() if hosts in kind.scope}
    targets["HOST"] = f"the name of {kind.scope.describe()}"
    if Scope.MEMBERS in kind.scope:
        targets["zone:NAME"] = "all hosts in a zone"
    if any(param.name == "peers" for param in kind.params):
        targets["link:ZONE-ZONE"] = "the network link between two zones"
    return targets
