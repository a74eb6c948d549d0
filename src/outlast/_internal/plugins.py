"""The plugins that come with Outlast. The registry reads this list, and loads each package's ``PLUGIN``."""

from typing import Final

PACKAGES: Final = {
    "generic": "outlast._internal.systems.generic",
    "postgres": "outlast._internal.postgres",
    "patroni": "outlast._internal.systems.patroni",
    "pg_auto_failover": "outlast._internal.systems.pg_auto_failover",
    "repmgr": "outlast._internal.systems.repmgr",
    "streaming": "outlast._internal.systems.streaming",
    "pgpool": "outlast._internal.systems.pgpool",
    "etcd": "outlast._internal.systems.etcd",
    "raftlog": "outlast._internal.systems.raftlog",
    "kafka": "outlast._internal.systems.kafka",
    "monitoring": "outlast._internal.monitoring",
    "compose": "outlast._internal.translate.compose",
    "attached": "outlast._internal.places.attached",
    "kubernetes": "outlast._internal.places.kubernetes",
    "as_written": "outlast._internal.places.as_written",
}
"""The package of each built-in plugin. Their systems, faults and so on are listed in this order."""

DEFAULT_SYSTEM: Final = "patroni"
"""The name of the default system, which is also the name of the default preset."""

LISTED_FIRST: Final = {
    "workloads": "append register list-append rw-register bank counter set long-fork patients patients-read "
    "log log-group log-transactions log-churn kv",
}
"""For each registry, such as ``workloads``, the space-separated names that come first in listings.

The registry's other entries follow in plugin order.
"""
