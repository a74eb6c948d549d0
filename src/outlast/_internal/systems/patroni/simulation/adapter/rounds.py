"""Runs Patroni's HA loop in the simulation.

Repeated idle cycles are skipped, because they would use most of the simulation's CPU time.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Any, Final

from outlast._internal.systems.patroni.simulation.adapter.context import Context

_ROUND_S: Final = 0.003
"""The simulated CPU time of one HA cycle in seconds, excluding its requests."""
_IDLE_ROUND_MAX_S: Final = 0.09
"""The repeats of an idle cycle are skipped only if the cycle took at most this many simulated seconds.

A cycle that took longer was waiting for something.
"""


class HaRounds:
    """Runs the HA cycles. It may skip one if the previous cycle was idle and none of its inputs have changed.

    A skipped cycle would have made the same decision again, so only its effects are applied: the node's etcd lease
    is renewed, and the leader feeds its watchdog and publishes its WAL position.

    Attributes:
        idle_at: The start time of the last cycle if that cycle was idle, and otherwise 0.
    """

    def __init__(self, context: Context, ha: Any) -> None:
        self._context = context
        self._ha = ha
        self._run_cycle: Callable[[], str] = ha.run_cycle
        # Patroni acquires these two locks most often, and a native lock is faster than a ``VirtualLock``. A native lock
        # is safe here, because neither lock is held while a simulated task blocks.
        ha._leader_expiry_lock = ha._async_executor._scheduled_action_lock = threading.RLock()
        self._outcome = ""
        self._is_repeatable = False
        self._is_leader = False
        self._published_lsn = 0
        self._server_state: object = None
        self.idle_at = 0.0

    def run(self) -> str:
        """Run or skip one cycle. This replaces ``Ha.run_cycle``."""
        context, ha = self._context, self._ha
        if self._is_repeatable and self._is_unchanged() and self._repeat():
            self.idle_at = context.clock.now
            return self._outcome
        began, self.idle_at = context.clock.now, 0.0
        self._server_state = self._own_server()
        context.spend(_ROUND_S)
        self._outcome = self._run_cycle()
        if self._outcome.startswith("no action"):
            self.idle_at, self._is_leader = began, ha.is_leader()
            self._is_repeatable = context.skips_idle_rounds and self._is_timeless(began)
        return self._outcome

    def _is_unchanged(self) -> bool:
        """Return whether the last cycle's inputs are unchanged.

        For a standby that needs no rewind, only changes to the membership or to its own server count. For any other
        node, every change in the simulated world counts.
        """
        world = self._context.world
        if self.idle_at > world.changed_at:
            return True
        if self._is_leader or self._ha._rewind.is_needed or self.idle_at <= world.membership_changed_at:
            return False
        return self._server_state == self._own_server()

    def _own_server(self) -> object:
        server = self._context.server
        stream = self._context.world.replication.receiver(server)
        return server.process, server.accepts, server.in_recovery, server.branch, server.settings, stream

    def _is_timeless(self, began: float) -> bool:
        """Return whether the outcome of the idle cycle that just ran was independent of the current time."""
        context, ha = self._context, self._ha
        if context.clock.now - began > _IDLE_ROUND_MAX_S or context.world.key("leader") is None:
            return False
        # Patroni 5 takes several cycles to admit a synchronous standby, and some of them are idle.
        sync = ha.state_handler.sync_handler
        is_admitting = getattr(sync, "_first_admission", False) or getattr(
            sync, "quorum_catchup_pending", False
        )
        if self._is_leader and is_admitting:
            return False
        # With quorum commit, a new leader waits loop_wait seconds before it updates the synchronous standbys (up to
        # Patroni 4.1). A cycle that is idle during this wait may therefore act when repeated later.
        return not (self._is_leader and began - getattr(ha, "_promote_timestamp", 0) <= ha.dcs.loop_wait)

    def _repeat(self) -> bool:
        context, ha, dcs = self._context, self._ha, self._ha.dcs
        world = context.world
        if not (dcs._client.http.is_healthy() and world.etcd.renew(dcs._lease)):
            return False
        dcs._cluster_valid_till = context.clock.now + dcs.ttl
        if self._is_leader:
            ha.set_is_leader(True)
            ha.watchdog.keepalive()
            world.advance()
            if (lsn := context.server.lsn) != self._published_lsn:
                self._published_lsn = lsn
                world.etcd.put(world.cluster.prefix + "status", f'{{"optime":{lsn}}}')
        return True
