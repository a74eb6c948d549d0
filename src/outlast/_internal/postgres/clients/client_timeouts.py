"""Applies a drill's timeout settings to a workload's clients."""

from __future__ import annotations

from dataclasses import replace

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast._internal.base.config.timeouts import KEEPALIVES, Timeouts
from outlast._internal.drill.workloads.config import WorkerConfig


def with_timeouts(config: WorkerConfig, timeouts: Timeouts) -> WorkerConfig:
    """Return a worker's configuration with the timeouts applied to its own deadlines and its connection string."""
    if not timeouts:
        return config
    libpq: dict[str, int | None] = {}
    for name, given in timeouts.items():
        seconds = given or 0.0
        if name == "query":
            config = replace(config, query_timeout_s=seconds)
        elif name == "connect":
            config = replace(config, connect_timeout_s=seconds)
            # libpq's connect_timeout matters only for a workload that runs an external program. Outlast's own workers
            # enforce connect_timeout_s themselves.
            libpq["connect_timeout"] = max(1, round(seconds)) if seconds else 0
        elif name in KEEPALIVES:
            libpq[name] = int(seconds) or None
        else:
            config = replace(config, tcp_user_timeout_s=seconds)
            libpq[name] = round(seconds * 1000)
    return replace(config, dsn=make_conninfo("", **{**conninfo_to_dict(config.dsn), **libpq}))
