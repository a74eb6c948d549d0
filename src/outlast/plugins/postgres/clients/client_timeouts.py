"""Gives a workload's clients the timeouts that a drill states."""

from __future__ import annotations

from dataclasses import replace

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast.config.timeouts import KEEPALIVES, Timeouts
from outlast.workloads.config import WorkerConfig


def with_timeouts(config: WorkerConfig, timeouts: Timeouts) -> WorkerConfig:
    """Return a worker's config with the stated timeouts, in its own deadlines and in its connection string."""
    if not timeouts:
        return config
    libpq: dict[str, int | None] = {}
    for name, given in timeouts.items():
        seconds = given or 0.0
        if name == "query":
            config = replace(config, query_timeout_s=seconds)
        elif name == "connect":
            config = replace(config, connect_timeout_s=seconds)
            libpq["connect_timeout"] = max(1, round(seconds)) if seconds else 0  # only programs read it
        elif name in KEEPALIVES:
            libpq[name] = int(seconds) or None
        else:
            config = replace(config, tcp_user_timeout_s=seconds)
            libpq[name] = round(seconds * 1000)
    return replace(config, dsn=make_conninfo("", **{**conninfo_to_dict(config.dsn), **libpq}))
