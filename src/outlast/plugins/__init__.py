"""The plugins that come with Outlast. Each is a package here with a ``PLUGIN``; the core imports none of them."""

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
"""Their names, in the order in which their parts are listed."""

DEFAULT_SYSTEM: Final = "patroni"
"""The system, and the preset, that is used when none is named."""

LISTED_FIRST: Final = {
    "workloads": "append register list-append rw-register bank counter set long-fork patients patients-read "
    "log log-group log-transactions log-churn kv",
}
"""By kind, the parts that come before all others in a listing. A new part needs no entry."""
