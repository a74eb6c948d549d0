"""The configuration changes that ``outlast assess`` tries as remedies for a finding on Patroni.

Source: Patroni documentation, "Replication modes", "Watchdog support", "DCS Failsafe Mode" and "Dynamic
Configuration Settings".
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from dataclasses import asdict, replace
from typing import Final

from outlast._internal.lab.interfaces.assessment import Remedy
from outlast._internal.postgres.failures.selection import STALE_NODE, STALE_QUORUM
from outlast._internal.postgres.remedies import RemedyCatalog, together
from outlast._internal.results.history.assessment import FindingKind
from outlast._internal.systems.patroni import settings
from outlast._internal.systems.patroni.failures import dynamic_settings, postgresql_setting
from outlast._internal.systems.patroni.section import PATRONI

FASTEST: Final = settings.TIMINGS["fast"]
ELECTION_S: Final = 2
"""The timeout of a standby's request to the dead leader's REST API. A failover can take this on top of ``ttl``."""
DEFAULT_LAG_BYTES: Final = 1_048_576
RETRIEVE_RETRY_MS: Final = 500
_RENEWED_KEY: Final = "leader-key-renewed-after-reset"
_SLOT_RISK: Final = "That can fill its disk unless you set max_slot_wal_keep_size."
_QUORUM_RISK: Final = (
    "Patroni's quorum commit can still lose committed writes: see the drills quorum-second-failover and, before "
    "Patroni 5, quorum-stale-standby."
)


class PatroniRemedies(RemedyCatalog):
    """The remedy catalog for Patroni, which adds the watchdog, failsafe mode, timeouts and pg_rewind."""

    def remedies(self) -> tuple[Remedy, ...]:
        """Return the remedies.

        If a remedy for data loss leaves quorum commit on, add a warning that quorum commit can still lose writes.
        """
        is_exposed = self.mode.is_quorum and self.symptom.kind is FindingKind.LOST_WRITES
        return tuple(
            Remedy(remedy.settings, f"{remedy.cost} {_QUORUM_RISK}")
            if is_exposed and "sync" not in remedy.settings
            else remedy
            for remedy in super().remedies()
        )

    def for_lost_writes(self) -> Iterator[Remedy]:
        """Yield remedies for data loss: ``check_timeline`` if it applies, then durable, synchronous commits.

        The watchdog is added if the drill stopped Patroni itself. The next remedies enable strict mode, turn quorum
        commit off, and add a synchronous standby. For the drill quorum-stale-standby, turning quorum commit off
        comes first.
        """
        yield from self._timeline_check()
        durable, fences = list(self.durability()), list(self.fences())
        if self.mode.is_quorum and self.symptom.drill.name == STALE_QUORUM:
            yield together(*durable, self._no_quorum(), *self._against_stalls())
        if durable:
            yield together(*durable)
        if fences and self._hits_manager():
            yield together(*durable, *fences)
        if not self.mode.is_strict and self.mode.standbys:
            strict = [self._strict(), *(remedy for remedy in durable if remedy != self.sync_on())]
            yield together(*strict)
            if fences and self._hits_manager():
                yield together(*strict, *fences)
        if self.mode.is_quorum:
            yield together(*durable, self._no_quorum())
        if self.mode.is_synchronous and self.mode.count < self.mode.standbys:
            yield together(*durable, self.more_sync_standbys())

    def for_two_writers(self) -> Iterator[Remedy]:
        """Yield remedies for split brain, including the watchdog, which fences the old primary.

        The watchdog cannot help on a frozen host, because it freezes too.
        """
        yield from self._timeline_check()
        if self._hits_manager() or not self.hits("host_frozen"):
            yield from self.fences()
        yield from super().for_two_writers()

    def for_no_failover(self) -> Iterator[Remedy]:
        """Yield changes that make a standby eligible for promotion."""
        lag_bytes = int(str(dynamic_settings(self.spec)["maximum_lag_on_failover"]))
        if self.is_caused_by("lag-limit") or lag_bytes < DEFAULT_LAG_BYTES:
            allowed = DEFAULT_LAG_BYTES if lag_bytes < DEFAULT_LAG_BYTES else 16 * lag_bytes
            cost = f"A standby that is up to {allowed / 2**20:.0f} MB of WAL behind may be promoted"
            cost += (
                ", but only if it is synchronous."
                if self.mode.waits
                else ", and the missing writes are lost."
            )
            yield Remedy({"patroni.maximum_lag_on_failover": allowed}, cost)
        if self.is_caused_by("no-synchronous-candidate") and self.mode.count < self.mode.standbys:
            yield self.more_sync_standbys()
        if self._cannot_serve() or self.is_caused_by("restarted-in-place", "disk-full-restarted-in-place"):
            yield self._no_restart()
        yield from super().for_no_failover()

    def for_no_rejoin(self) -> Iterator[Remedy]:
        """Yield remedies for a node that did not rejoin, such as pg_rewind and replication slots.

        Erasing and cloning the node is the last resort, offered only if a failed pg_rewind is the sole cause.
        """
        yield from self._timeline_check()
        if self.is_caused_by("old-timeline-from-archive"):
            yield from self._quicker_timeline_switch()
            return
        if self.is_caused_by("member-slot-dropped"):
            cost = f"The primary retains WAL for an absent member for that long. {_SLOT_RISK}"
            yield Remedy({"patroni.member_slots_ttl": max(1800, 2 * math.ceil(self.longest_fault_s()))}, cost)
        if self.is_caused_by("wal-removed") and not postgresql_setting(self.spec, "use_slots"):
            cost = f"The primary retains WAL for a standby that is down. {_SLOT_RISK}"
            yield Remedy({"patroni.postgresql.use_slots": True}, cost)
        if self.is_caused_by("wal-removed", "member-slot-dropped", "slot-invalidated"):
            yield from super().for_no_rejoin()
        rewind = [] if self.can_rewind() else [self.log_hints()]
        if not postgresql_setting(self.spec, "use_pg_rewind"):
            cost = "pg_rewind permanently discards writes that exist only on the old primary."
            rewind.insert(0, Remedy({"patroni.postgresql.use_pg_rewind": True}, cost))
        if rewind:
            yield together(*rewind)
        if "rewind-failed" in self.symptom.causes and self._amount("wal_keep_size", "0", "MB") < 2**30:
            # Keep more WAL, because pg_rewind needs all WAL since the last checkpoint that both nodes share.
            yield together(*rewind, self._keep_wal())
        if set(self.symptom.causes) != {"rewind-failed"}:
            return
        clone = Remedy(
            {"patroni.postgresql.remove_data_directory_on_rewind_failure": True},
            "Whenever pg_rewind fails, Patroni erases the data directory, so writes that exist only there are lost "
            "for good. Cloning the node again takes as long as a base backup.",
        )
        yield replace(together(*rewind, clone), erases_data=True)

    def for_slow_recovery(self) -> Iterator[Remedy]:
        """Yield remedies for slow recovery, starting with failsafe mode if a fault disrupted access to the DCS."""
        if self._lost_dcs():
            yield from self._failsafe()
        if self._cannot_serve():
            yield self._no_restart()
        yield from super().for_slow_recovery()
        if self.is_caused_by("restarted-in-place", "disk-full-restarted-in-place"):
            yield self._no_restart()

    def for_needless_failover(self) -> Iterator[Remedy]:
        """Yield remedies for an unnecessary failover.

        They include failsafe mode if a fault disrupted access to the DCS, and timeouts that outlast the fault.
        """
        yield from super().for_needless_failover()
        if self._lost_dcs():
            yield from self._failsafe()
        now = settings.timing(self.spec)
        retry_timeout = math.ceil(self.longest_fault_s()) + 5
        is_in_postgres = self.hits("recovery_conflict") or self.hits("connections_exhausted")
        if retry_timeout > now.retry_timeout and not is_in_postgres:
            ttl = max(now.ttl, now.loop_wait + 2 * retry_timeout)
            cost = f"A failover takes {ttl - now.ttl} s longer. " if ttl > now.ttl else ""
            cost += f"A partitioned primary keeps accepting writes for {retry_timeout - now.retry_timeout} s longer"
            cost += "." if self.mode.waits else ", and a failover loses them."
            yield self._timing(settings.PatroniTiming(ttl, now.loop_wait, retry_timeout), cost)

    def advice(self) -> str:
        """Return advice for the finding. If no Patroni failover can meet the RTO, the advice explains why."""
        floor_s, rto_s = FASTEST.ttl + ELECTION_S, self.symptom.rto_s
        is_slow = self.symptom.kind is FindingKind.SLOW_RECOVERY and not self.mode.blocks_without(1)
        if is_slow and rto_s is not None and rto_s < floor_s and self._waits_for_ttl():
            return (
                f"Patroni's minimum ttl is {FASTEST.ttl} s, so replacing a failed primary takes about {floor_s} s. "
                f"An RTO of {rto_s:g} s requires a different cluster manager."
            )
        return super().advice()

    def _without_waiting(self) -> str:
        return "Or turn off synchronous_mode_strict, but commits then exist on only one node until the other is back."

    def fences(self) -> Iterator[Remedy]:
        """Yield the remedy that enables the watchdog, unless the cluster already has one."""
        if self.spec.watchdog:
            return
        mode = {"patroni.watchdog.mode": "required"} if "watchdog" in PATRONI.of(self.spec) else {}
        yield Remedy(
            {"watchdog": True, **mode},
            f"The primary's host is reset if Patroni is unresponsive for ttl minus {settings.WATCHDOG_MARGIN_S} s. "
            "Every node needs a watchdog device, such as softdog, or it cannot become the primary.",
        )

    def faster_failover(self) -> Iterator[Remedy]:
        """Yield remedies with timeouts that shorten a failover.

        If recovery waits for a key in the DCS to expire, the outage is ttl + loop_wait + a margin. The first remedy
        then has the longest timeouts that meet the RTO, and the second has the shortest ttl that Patroni allows. If
        no key has to expire, only loop_wait is reduced.
        """
        target_s, now = self.target_s(), settings.timing(self.spec)
        if target_s is None:
            return
        if not self._waits_for_ttl():
            if (loop_wait := max(1, min(now.loop_wait // 2, int(target_s / 5)))) < now.loop_wait:
                cost = (
                    f"Patroni queries PostgreSQL and etcd every {loop_wait} s instead of {now.loop_wait} s."
                )
                yield self._timing(settings.PatroniTiming(now.ttl, loop_wait, now.retry_timeout), cost)
            return
        if target_s < FASTEST.ttl + ELECTION_S:
            return
        loop_wait = max(1, min(now.loop_wait, int(target_s / 10)))
        longest = int(target_s - loop_wait - settings.FAILOVER_MARGIN_S)
        # The watchdog reset a host that also ran etcd's leader, shortly before Patroni's leader key expired. The new
        # etcd leader renewed the key's lease, so the standbys waited a second ttl. The outage is therefore twice the
        # ttl minus the watchdog's margin, and the ttl must be about half as long.
        if self.is_caused_by(_RENEWED_KEY):
            longest = (longest + settings.WATCHDOG_MARGIN_S - ELECTION_S) // 2
        for ttl, wait in ((max(FASTEST.ttl, min(now.ttl, longest)), loop_wait), (FASTEST.ttl, 1)):
            retry_timeout = min(now.retry_timeout, (ttl - wait) // 2)
            stall_s, was_s = ttl - wait, now.ttl - now.loop_wait
            cost = f"Patroni queries PostgreSQL and etcd every {wait} s."
            if stall_s < was_s:
                cost += f" A primary that stalls for {stall_s} s (currently {was_s} s) may be replaced."
            if retry_timeout < now.retry_timeout:
                cost += (
                    f" Without failsafe_mode, a primary that loses etcd for {retry_timeout} s demotes itself."
                )
            if not self.mode.waits:
                cost += " Each extra failover can lose committed writes."
            if self.spec.watchdog:
                cost += f" The watchdog resets the primary's host after {ttl - settings.WATCHDOG_MARGIN_S} s."
            if (ttl, wait) != (now.ttl, now.loop_wait):
                yield self._timing(settings.PatroniTiming(ttl, wait, retry_timeout), cost)

    def faster_standby_loss(self) -> Iterator[Remedy]:
        """Yield timeouts that make Patroni replace a lost synchronous standby sooner.

        Patroni replaces the standby when the standby's member key expires or its replication connection times out.
        Quorum commit would avoid the wait. It is not proposed, because it can lose committed writes, even with a
        watchdog.
        """
        if any(entry.params.get("kind") == "replication-only" for entry in self.faults()):
            # The standby still reaches the DCS, so its member key does not expire. Try wal_sender_timeout first.
            yield from self.shorter_sender_timeout()
        yield from self.faster_failover()
        yield from self.shorter_sender_timeout()

    def _commits_without_a_standby(self) -> bool:
        """Return whether commits continue after a standby is lost, which Patroni allows outside strict mode."""
        return super()._commits_without_a_standby() or (self.mode.waits and not self.mode.blocks_without(1))

    def sync_on(self) -> Remedy:
        """Return the remedy that enables synchronous_mode, without turning strict mode on."""
        return Remedy(
            {"sync": "on", **self._restated("synchronous_mode", True)},
            "Each commit waits for a round trip to a standby. If that standby fails, writes pause for up to "
            "ttl plus loop_wait. While there is no synchronous standby, commits are unprotected and Patroni does not "
            "fail over.",
        )

    def more_sync_standbys(self) -> Remedy:
        """Return the remedy that adds a synchronous standby.

        If the cluster file sets Patroni's ``synchronous_node_count`` explicitly, the remedy raises that too.
        """
        remedy = super().more_sync_standbys()
        restated = self._restated("synchronous_node_count", self.mode.count + 1)
        return Remedy({**remedy.settings, **restated}, remedy.cost)

    def parameter(self, name: str, value: str, cost: str) -> Remedy:
        """Return a remedy that sets a PostgreSQL parameter.

        If patroni.yml has a value that would override the one in the DCS, the remedy changes patroni.yml.
        """
        own = postgresql_setting(self.spec, "parameters")
        is_own = name in settings.file_parameters(self.spec, self.spec.primary())
        if is_own and isinstance(own, Mapping) and name in own:
            return Remedy({f"patroni.postgresql.parameters.{name}": value}, cost)
        return super().parameter(name, value, cost)

    def _strict(self) -> Remedy:
        change: dict[str, object] = {"sync_strict": True} if self.mode.is_quorum else {"sync": "strict"}
        if self.spec.sync_strict is False:
            change["sync_strict"] = True
        if not self.mode.is_synchronous:
            change |= self._restated("synchronous_mode", True)
        waits = "" if self.mode.is_synchronous else "Each commit waits for a round trip to a standby. "
        change |= self._restated("synchronous_mode_strict", True)
        return Remedy(change, f"{waits}{self._blocked_writes()}")

    def _no_quorum(self) -> Remedy:
        return Remedy(
            {"sync": "strict" if self.mode.is_strict else "on", **self._restated("synchronous_mode", True)},
            "Commits wait for specific standbys. If one of them fails, writes pause until Patroni replaces it.",
        )

    def _failsafe(self) -> Iterator[Remedy]:
        if not dynamic_settings(self.spec).get("failsafe_mode"):
            yield Remedy(
                {"patroni.failsafe_mode": True},
                "While etcd is down, the primary still demotes itself unless it can reach the REST API of every "
                "other member.",
            )

    def _quicker_timeline_switch(self) -> Iterator[Remedy]:
        if self._amount("wal_retrieve_retry_interval", "5s", "ms") > RETRIEVE_RETRY_MS:
            yield self.parameter(
                "wal_retrieve_retry_interval",
                f"{RETRIEVE_RETRY_MS}ms",
                "A standby that cannot stream runs restore_command and reconnects twice a second. A former primary "
                "that archives its WAL within that time after a promotion can still strand a standby.",
            )

    def _timeline_check(self) -> Iterator[Remedy]:
        """Propose ``check_timeline`` if the drill is stale-node-boots-first and replication is asynchronous.

        Promoting a node that missed the last failover loses writes and reuses a timeline ID, so the other nodes
        cannot follow it.
        """
        if self.symptom.drill.name == STALE_NODE and not self.mode.is_synchronous:
            yield Remedy(
                {"patroni.check_timeline": True},
                "A node that has not yet followed the last primary is never promoted, even if it is the only one.",
            )

    def has_candidate(self) -> bool:
        standbys = (node for node in self.spec.nodes if node.role == "standby")
        return any(settings.may_lead(settings.member_tags(node)) for node in standbys)

    def _no_restart(self) -> Remedy:
        return Remedy(
            {"patroni.primary_start_timeout": 0},
            "Every PostgreSQL crash triggers a failover"
            + (
                "."
                if self.mode.waits
                else ", which can lose committed writes that a restart would have kept."
            ),
        )

    def _timing(self, timing: settings.PatroniTiming, cost: str) -> Remedy:
        now = asdict(settings.timing(self.spec))
        changed = {f"patroni.{key}": value for key, value in asdict(timing).items() if value != now[key]}
        return Remedy(changed, cost)

    def _restated(self, name: str, value: object) -> dict[str, object]:
        """Return ``{"patroni.<name>": value}`` if the cluster file sets that key, and otherwise {}.

        Such a key overrides the ``sync`` setting, so a remedy that changes ``sync`` must change the key too.
        """
        return {f"patroni.{name}": value} if name in PATRONI.of(self.spec) else {}

    def _cannot_serve(self) -> bool:
        """Return whether the drill keeps PostgreSQL from running while Patroni still renews the leader key."""
        return self.hits("crash_loop") or self.hits("wal_full")

    def _hits_manager(self) -> bool:
        processes = {entry.params.get("process") for entry in self.faults()}
        return bool(processes & {"manager", "patroni"}) or self.is_caused_by("manager-down")

    def _lost_dcs(self) -> bool:
        """Return whether one of the drill's faults targets the DCS, or a node's links to the DCS."""
        members = {member.name for member in self.spec.dcs}
        return any(
            str(entry.on).startswith("dcs-")
            or set(str(entry.on).split(",")) <= members
            or entry.params.get("kind") == "dcs-only"
            or entry.params.get("peers") == "dcs"
            for entry in self.faults()
        )

    def _waited_for_timeouts(self) -> bool:
        return self.is_caused_by(_RENEWED_KEY) or super()._waited_for_timeouts()

    def _waits_for_ttl(self) -> bool:
        """Return whether recovery from the drill's faults may have to wait for a key in the DCS to expire.

        It does not if the faults only crash PostgreSQL: Patroni then acts in its next HA cycle.
        """
        return any(
            entry.fault not in ("process_kill", "crash_loop", "wal_full")
            or entry.params.get("process") in ("manager", "patroni")
            for entry in self.faults()
        )
