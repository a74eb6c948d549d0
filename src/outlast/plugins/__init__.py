"""The plugins that come with Outlast.

Each plugin is a subpackage that defines ``PLUGIN``, which the registry loads.
"""

from typing import Final

BUILT_IN: Final = (
    "generic",
    "postgres",
    "patroni",
    "pg_auto_failover",
    "repmgr",
    "streaming",
    "pgpool",
    "etcd",
    "raftlog",
    "kafka",
    "monitoring",
    "compose",
    "attached",
    "kubernetes",
    "_stack",
)
"""The package names of the built-in plugins. Their systems, faults and so on are listed in this order."""

DEFAULT_SYSTEM: Final = "patroni"
"""The name of the default system, which is also the name of the default preset."""

LISTED_FIRST: Final = {
    "workloads": "append register list-append rw-register bank counter set long-fork patients patients-read "
    "log log-group log-transactions log-churn kv",
}
"""For each registry, such as ``workloads``, the space-separated names that come first in listings.

The registry's other entries follow in plugin order.
"""
