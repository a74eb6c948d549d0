"""Checks of a primary whose Patroni hangs.

Source: Patroni documentation, "Watchdog support" and primary_race_backoff.
"""

from __future__ import annotations

import signal
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.experiments.suites import toolkit
from outlast._internal.postgres.servers.views import IS_PRIMARY
from outlast._internal.systems.patroni.settings import WATCHDOG_MARGIN_S, timing
from outlast._internal.systems.patroni.suite.script import ONLY_B_SYNC, A, B, PatroniScript, check

BACKOFF_S: Final = 12


async def _watchdog(script: PatroniScript) -> None:
    """The watchdog resets the primary when Patroni hangs, except in pause mode."""
    await script.waits_for(A, B)
    await script.cluster.set_paused(True)
    await script.keeps_leading(A)
    async with toolkit.injected(script.stage, "process_pause", (A,), process="manager"):
        await script.leads(A, for_s=timing(script.cluster.spec).ttl)
    await script.sees(f"{A} holds the leader key", script.cluster.leader_record, A)
    await script.cluster.set_paused(False)
    await script.keeps_leading(A)
    await script.waits_for(A, B)
    await script.kill(A, "patroni", number=signal.SIGSTOP)
    await script.leads(B)


async def _watchdog_ttl(script: PatroniScript) -> None:
    """The watchdog timeout is updated when ttl changes."""
    ttl = timing(script.cluster.spec).ttl + 2
    await script.cluster.configure({"ttl": ttl})
    await script.logs(A, f"updated with {ttl - WATCHDOG_MARGIN_S} second timeout")
    await script.kill(A, "patroni", number=signal.SIGSTOP)
    await script.logs(A, f"no keepalive for {ttl - WATCHDOG_MARGIN_S} s", log="watchdog")
    await script.leads(B)


async def _watchdog_shutdown(script: PatroniScript) -> None:
    """A clean Patroni shutdown disarms the watchdog, so the host is not reset."""
    cluster = script.cluster

    async def resets() -> str:
        return cluster.log_files(A)["watchdog"].read_text()

    await script.logs(A, "activated with")
    await script.replicates(A, B)
    await cluster.stop_node(A)
    await script.leads(B, for_s=timing(cluster.spec).ttl)
    await script.sees(f"{A} was not reset", resets, "")


async def _race_backoff(script: PatroniScript) -> None:
    """With primary_race_backoff, a standby that is still receiving WAL delays its attempt to acquire the leader key."""

    async def is_promoted() -> object:
        await script.sql(A, "SELECT pg_logical_emit_message(true, 'outlast', '')")
        return await script.sql(B, IS_PRIMARY)

    await script.replicates(A, B)
    frozen_ns = now_ns()
    await script.kill(A, "patroni", number=signal.SIGSTOP)
    await script.sees(f"{B} is promoted while {A} is still writing", is_promoted, [True])
    took_s = round(seconds_between(frozen_ns, now_ns()), 1)
    # The leader key was last renewed up to loop_wait before the freeze, so it can expire that much earlier than ttl.
    # Allow for this by requiring only half of the backoff.
    least_s = timing(script.cluster.spec).ttl + BACKOFF_S / 2
    script.findings.append(
        toolkit.within_limit("postponed_s", took_s, least_s, "until the promotion", at_least=True, unit=" s")
    )


_PAIR: Final = ("nodes=2", "sync=off")

CHECKS: Final = (
    check(_watchdog, ONLY_B_SYNC, "watchdog=on"),
    check(_watchdog_ttl, *_PAIR, "watchdog=on"),
    check(_watchdog_shutdown, *_PAIR, "watchdog=on"),
    check(_race_backoff, *_PAIR, "patroni.loop_wait=2", f"patroni.primary_race_backoff={BACKOFF_S}"),
)
