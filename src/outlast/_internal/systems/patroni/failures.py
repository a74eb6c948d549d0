"""The failure modes that ``outlast assess`` tests on Patroni."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cached_property
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.tour import Steering
from outlast._internal.base.lab_differences import MANAGER_STAYS_DOWN
from outlast._internal.deployment.formats.patroni import parse_bool
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.postgres.failures.circumstances import Circumstances, stated_circumstances
from outlast._internal.postgres.failures.selection import STALE_QUORUM
from outlast._internal.postgres.failures.standard import BRIEF_S, START_S, FailureCatalog, Step, step
from outlast._internal.postgres.replication_mode import ReplicationMode, stated_mode
from outlast._internal.postgres.servers.settings import server_parameters
from outlast._internal.results.history.assessment import UntestedItem
from outlast._internal.systems.patroni import settings
from outlast._internal.systems.patroni.section import PATRONI
from outlast._internal.systems.patroni.sites import sites

BURST_MB: Final = 64
"""The amount of WAL, in megabytes, that the ``wal_burst`` fault writes by default."""
_RESTARTED: Final = "a unit restarts a killed Patroni at once, as Debian's patroni.service does"
SMALL_LAG_BYTES: Final = 16_384
"""Below this maximum_lag_on_failover, a few seconds of unreplicated commits can disqualify every standby."""


def dynamic_settings(spec: ClusterSpec) -> Mapping[str, object]:
    """Return the dynamic configuration, which Patroni stores in the DCS."""
    return settings.dynamic_document(spec, settings.timing(spec))


def postgresql_setting(spec: ClusterSpec, name: str) -> object:
    """Return a setting from Patroni's ``postgresql`` section, or None. The local file overrides the DCS."""
    sections = (PATRONI.of(spec).get("postgresql"), dynamic_settings(spec)["postgresql"])
    return next(
        (section[name] for section in sections if isinstance(section, Mapping) and name in section), None
    )


def replication_mode(spec: ClusterSpec) -> ReplicationMode:
    """Return the effective replication mode.

    Patroni waits for fewer standbys when some are lost. In strict mode it always waits for at least one.
    """
    dynamic = dynamic_settings(spec)
    mode = str(dynamic["synchronous_mode"]).lower()
    if parse_bool(mode) is False and server_parameters(spec).get("synchronous_standby_names"):
        return stated_mode(
            spec
        )  # PostgreSQL waits for the listed standbys, and Patroni never shortens the list.
    standbys = [node for node in sites(spec)[0].nodes if node.role != "primary"]
    return ReplicationMode(
        is_synchronous=mode == "quorum" or bool(parse_bool(mode)),
        is_quorum=mode == "quorum",
        is_strict=bool(parse_bool(dynamic["synchronous_mode_strict"])),
        count=int(str(dynamic.get("synchronous_node_count", 1))),
        fewest=1,
        standbys=sum(not settings.member_tags(node).get("nosync") for node in standbys),
        parameters=server_parameters(settings.as_run_on(spec, spec.primary())),
    )


class PatroniFailures(FailureCatalog):
    """The failure catalog for Patroni, which adds failures of Patroni and etcd to the common catalog."""

    restarts_postgres = True

    def __init__(self, spec: ClusterSpec, mode: ReplicationMode) -> None:
        super().__init__(spec, mode)
        self.timing = settings.timing(spec)
        self.loop_s = self.timing.loop_wait
        # In synchronous mode, Patroni switches over only to a synchronous standby. To reach the other standbys, use
        # a manual failover, which shuts the primary down just as cleanly.
        self.move = "failover" if mode.is_synchronous else "switchover"
        self.standbys = tuple(node for node in sites(spec)[0].nodes if node.role != "primary")
        # Allow two extra cycles of Patroni's main loop for a node to rejoin: one for the rewind and one for the
        # start.
        self.recovery_s = 20 + 2 * self.timing.loop_wait

    def can_fail_over(self) -> bool:
        """Return whether the tags of some standby allow its promotion."""
        return any(settings.may_lead(settings.member_tags(node)) for node in self.standbys)

    def candidates(self) -> list[str]:
        """Return the standbys that can be promoted.

        In synchronous mode, standbys tagged nosync are excluded, unless that would exclude every standby.
        """
        tagged = {node.name: settings.member_tags(node) for node in self.standbys}
        names = [name for name, tags in tagged.items() if settings.may_lead(tags)]
        return [
            name for name in names if not (self.mode.is_synchronous and tagged[name].get("nosync"))
        ] or names

    def steering(self) -> Steering:
        """Patroni elects the standby with the most WAL. In synchronous mode, that must be a synchronous one."""
        return "synchronous" if parse_bool(dynamic_settings(self.spec)["synchronous_mode"]) else "lag"

    def redundant_hosts(self) -> list[str]:
        members = self.circumstances.other_hosts
        return list(members) if len(members) > 1 else []

    def tolerated_s(self) -> float:
        """Return retry_timeout: a primary that cannot reach the DCS for that long may demote itself."""
        return self.timing.retry_timeout

    def supports(self, name: str) -> bool:
        return True

    def cuts_standby_link(self) -> bool:
        return self.mode.waits and not self.mode.is_quorum and self.mode.standbys > self.mode.count

    @cached_property
    def circumstances(self) -> Circumstances:
        members = tuple(member.name for member in sites(self.spec)[0].dcs)
        stated = stated_circumstances(self.spec, self.mode.parameters)
        return replace(stated, other_hosts=members, lease_s=self.timing.ttl)

    def partition_heal(self) -> float | str:
        """Return when to heal a partition: right after the failover.

        A longer partition is not needed to reveal a split brain. If the old primary is still writable at the failover,
        it stays writable until the next cycle of Patroni's main loop. Clients can write to both primaries during that
        time.
        """
        return "after_failover"

    def partition(self) -> FailureMode:
        """Return the partition failure, with a short recovery wait if the old primary cannot rejoin.

        Once it has diverged, the old primary can rejoin only if Patroni may rewind it or erase its data directory.
        """
        failure = super().partition()
        repairs = ("use_pg_rewind", "remove_data_directory_on_diverged_timelines")
        if any(postgresql_setting(self.spec, name) for name in repairs):
            return failure
        return replace(failure, drill=replace(failure.drill, recovery_s=self.timing.loop_wait + 5))

    def dangerous(self) -> Iterator[FailureMode]:
        """Yield the failures in which Patroni hangs or is killed, and the known failures of quorum commit."""
        yield self._manager_lost("manager-hang", "process_pause", "hangs")
        yield self._manager_killed()
        if self.mode.is_quorum and not self.spec.watchdog and self.mode.standbys > 1:
            yield self._quorum_orphan()
        if self.mode.is_quorum and self.mode.standbys > self.mode.count:
            yield self._quorum_stale_standby()

    def _manager_killed(self) -> FailureMode:
        if any(difference.yours == MANAGER_STAYS_DOWN for difference in self.spec.differences):
            return self._manager_lost("manager-kill", "process_kill", "dies")
        killed = self.failure(
            "manager-kill",
            "Patroni dies on the primary, and is restarted after 1 s",
            [step("process_kill", "primary", 1, process="manager")],
            START_S + self.timing.ttl + 3,
            {},
            pinned=True,
        )
        # Healing this fault simulates systemd, which restarts Patroni at once. ``is_brief`` heals the fault on
        # schedule, instead of holding it until the clients recover.
        return replace(killed, is_brief=True, assumes=_RESTARTED)

    def _manager_lost(self, name: str, fault: str, verb: str) -> FailureMode:
        # The fault must outlast the leader key, which expires within ttl. The extra time covers the election
        # and the promotion, and leaves a few seconds in which clients can write to both nodes.
        away_s = self.timing.ttl + 10
        return self.replaced(
            name,
            f"Patroni {verb} on the primary while PostgreSQL keeps running",
            step(fault, "primary", away_s, process="manager"),
            pinned=True,
        )

    def _quorum_orphan(self) -> FailureMode:
        """Return the failure in which Patroni dies on the primary and a standby then loses etcd.

        The partition starts before the leader key expires, but so late that the standby's member key is still
        there during the election.
        """
        ttl, loop_wait = self.timing.ttl, self.timing.loop_wait
        cut_s, away_s = max(ttl // 2, ttl - loop_wait - 6), ttl + 14
        failure = self.failure(
            "quorum-orphan",
            "Patroni stays dead on the primary, and then a standby is partitioned from etcd",
            [
                step("process_kill", "primary", away_s, process="manager"),
                step(
                    "net_partition", self.awaited_standby(), away_s - cut_s, START_S + cut_s, kind="dcs-only"
                ),
            ],
            START_S + away_s + 2,
            {},
            pinned=True,
            # Keep the rate low. Under more load, the intended candidate falls behind the other standby and is not
            # promoted.
            rate=2,
        )
        return self.weakness(failure)

    def _quorum_stale_standby(self) -> FailureMode:
        """Return the failure in which the quorum shrinks to one lagging standby, and then the primary is lost.

        That standby seems connected but receives no WAL. The other standbys are stopped, so the lagging standby becomes
        the only member of the quorum.
        """
        stale, away_s = self.candidates()[0], self.failover_s
        others = ",".join(node.name for node in self.standbys if node.name != stale)
        stop_s = START_S + 3
        off_s = stop_s + 3 * self.timing.loop_wait + 4
        failure = self.failure(
            STALE_QUORUM,
            "One standby lags, the others are stopped, and the primary loses power",
            [
                step("net_partition", stale, off_s, kind="replication-only"),
                step("process_stop", others, off_s - stop_s + away_s, stop_s, process="manager"),
                step("host_power_off", "primary", away_s, off_s),
            ],
            off_s + away_s + 4,
            {},
        )
        return replace(
            self.weakness(failure), needs_manual_recovery="no running node has all committed writes"
        )

    def of_manager(self) -> Iterator[FailureMode]:
        """Yield the failures of etcd, and a rolling reboot of all hosts.

        The etcd outage lasts long enough for a primary without failsafe_mode to demote itself.
        """
        members = sites(self.spec)[0].dcs
        majority = ",".join(member.name for member in members[: len(members) // 2 + 1])
        yield self.survived(
            "dcs-down",
            "etcd is down" if len(members) == 1 else "etcd loses its quorum",
            step("dcs_kill", majority, self.timing.loop_wait + self.timing.retry_timeout + BRIEF_S),
            outage_s=4,
        )
        if len(members) > 1:
            yield self._dcs_host_lost(members[0].name)
        yield self._rolling_reboot()

    def _rolling_reboot(self) -> FailureMode:
        """Return the failure mode that cleanly restarts each host in turn: etcd first, the primary last."""
        members = [member.name for member in sites(self.spec)[0].dcs]
        nodes = [node.name for node in (*self.standbys, self.spec.primary())]
        steps = [step("stop_all_start_all", name, START_S, dcs=False) for name in members]
        steps += [step("stop_all_start_all", name, BRIEF_S, dcs=False) for name in nodes]
        return self.in_turn("rolling-reboot", "Each host is shut down and started again in turn", steps)

    def pitfalls(self) -> Iterator[FailureMode]:
        """Yield the known pitfalls that apply to this cluster's settings."""
        yield from super().pitfalls()
        is_only_candidate = self.mode.waits and not self.mode.is_quorum and self.mode.count == 1
        if is_only_candidate and len(self.standbys) > 1 and self.standby_delay_s() > self.failover_s:
            yield self.reader_blocks_promotion("sync-standby")
        if self.cuts_standby_link():
            # This is the planned length of the partition. The assessment keeps the partition longer if writes are
            # still blocked by then.
            stall_s = min(self.sender_timeout_s(), 2 * self.failover_s) + self.loop_s + BRIEF_S
            cut = step("net_partition", "sync-standby", stall_s, kind="replication-only")
            stall = self.survived("sync-standby-stalls", "Replication to the synchronous standby stalls", cut)
            yield replace(
                self._at_worst_time(stall),
                origin="weakness",
                extra_outage_s=self.sender_timeout_s(),
                replaces="standby-link-cut",
            )
        if int(str(dynamic_settings(self.spec)["maximum_lag_on_failover"])) < SMALL_LAG_BYTES:
            yield self._unconfirmed_wal()
        if self._retained_mb() < BURST_MB:
            yield self._standby_needs_old_wal()

    def _unconfirmed_wal(self) -> FailureMode:
        # long enough for Patroni to publish the primary's WAL position
        published_s = self.timing.loop_wait + 5
        return self.weakness(
            self.replaced(
                "unconfirmed-wal",
                "The primary loses power with unreplicated WAL",
                step("net_partition", "primary", published_s + 1, kind="replication-only"),
                step("host_power_off", "primary", "after_failover", START_S + published_s),
            )
        )

    def _standby_needs_old_wal(self) -> FailureMode:
        burst: Step = {"at": START_S + 3, "fault": "wal_burst", "on": "primary"}
        failure = self.failure(
            "standby-needs-old-wal",
            f"The primary writes {BURST_MB} MB of WAL while a standby is shut down",
            [step("stop_all_start_all", self.standbys[-1].name, "end", dcs=False), burst],
            START_S + 10,
            {"leader_changes": 0},
        )
        blocked = self.blocked_commits()
        return replace(failure, origin="weakness", tolerated=True, needs_manual_recovery=blocked)

    def _retained_mb(self) -> float:
        """Return how many megabytes of WAL the primary retains for a disconnected standby."""
        kept = _megabytes(self.mode.parameters["wal_keep_size"])
        if not postgresql_setting(self.spec, "use_slots"):
            return kept
        return max(kept, _megabytes(self.mode.parameters.get("max_slot_wal_keep_size", "-1")))

    def untested(self) -> Iterator[UntestedItem]:
        """Yield the failures that the assessment does not test.

        Besides the items for every manager, this lists a known way for Patroni to lose data, which the
        simulation also misses, and the promotion of any standby cluster.
        """
        yield UntestedItem(
            "A frozen primary resumes after a failover, while no node holds the leader key",
            "this can lose data even in strict mode with a watchdog; test it with outlast drill stale-primary-returns",
        )
        if self.spec.standby_cluster:
            yield UntestedItem(
                "The primary's entire site fails",
                "the standby cluster must be promoted manually; test it with outlast drill site-failover",
            )
        yield from super().untested()


def _megabytes(size: str) -> float:
    """Convert a WAL size from postgresql.conf to megabytes. -1 means no limit, and gives infinity."""
    match = re.fullmatch(r"([0-9.]+) *(B|kB|MB|GB|TB)?", size.strip())
    if match is None:
        return float("inf")
    return float(match[1]) * 1024.0 ** (("B", "kB", "MB", "GB", "TB").index(match[2] or "MB") - 2)
