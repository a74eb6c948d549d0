"""The failures and remedies that ``outlast assess`` tries on repmgr.

Source: repmgr documentation, "Automatic failover with repmgrd". See docs/concepts/track-record.md for repmgr's known
weaknesses.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Literal

from psycopg.conninfo import conninfo_to_dict

from outlast._internal.systems.repmgr import settings
from outlast._internal.systems.repmgr.conf_values import attempts_for_consensus, fence_timeouts_s
from outlast._internal.systems.repmgr.section import REPMGR
from outlast.plugins.postgres import sdk as pg
from outlast.sdk import ClusterSpec, FailureMode, FindingKind, Remedy, UntestedItem, to_document


def replication_mode(spec: ClusterSpec) -> pg.ReplicationMode:
    """Return the cluster's effective replication mode.

    The mode is always strict: commits never fall back to asynchronous when standbys are lost, because repmgr never
    changes ``synchronous_standby_names``.
    """
    mode = replace(pg.stated_mode(spec), is_strict=True)
    with suppress(ValueError):
        if names := pg.parse_standby_names(mode.parameters.get("synchronous_standby_names", "")):
            return replace(
                mode, is_synchronous=True, is_quorum=names.quorum, count=names.count, fewest=names.count
            )
    return mode


class RepmgrFailures(pg.FailureCatalog):
    """The failures to test on repmgr, including partitions in which a standby may replace a healthy primary."""

    def unseen_loop_s(self) -> float:
        """Return how often repmgrd checks the primary."""
        return settings.timing(self.spec)["monitor_interval_secs"]

    def steering(self) -> Literal["lag"]:
        """repmgrd elects the standby with the most WAL, whatever the priorities."""
        return "lag"

    def redundant_hosts(self) -> list[str]:
        return [witness.name for witness in settings.witnesses(self.spec)]

    def supports(self, name: str) -> bool:
        """Return whether the named optional failure is tested on repmgr.

        Scenarios in which several nodes fail one after another are left out, because they would not test repmgr.
        Outlast's stand-in for a human operator would decide which node starts as the primary.
        """
        return name in ("disk-full", "standby-link-cut", "network-flaps") or super().supports(name)

    def cuts_standby_link(self) -> bool:
        return len(self.standbys) == 1

    def _fence_delay_s(self) -> float:
        return settings.fence_delay_s(self.spec)

    def dangerous(self) -> Iterator[FailureMode]:
        """With a witness or only one standby, yield a partition that a standby may mistake for its primary's loss."""
        if settings.witnesses(self.spec):
            failure = self.survived(
                "witness-sees-primary",
                "The standbys cannot reach the primary, but the witness can",
                pg.step("net_partition", "primary", self.failover_s, kind="replication-only"),
                pinned=True,
            )
            blocked = "commits wait for a standby until the link is restored" if self.mode.waits else ""
            yield replace(failure, origin="weakness", needs_manual_recovery=blocked)
        elif len(self.standbys) == 1:
            failure = self.survived(
                "standby-cut-off",
                "The only standby is partitioned from the network",
                pg.step("net_partition", self.standbys[0].name, self.failover_s),
                pinned=True,
            )
            yield replace(failure, origin="weakness", needs_manual_recovery=self.blocked_commits())

    def untested(self) -> Iterator[UntestedItem]:
        """Yield the risks that the assessment does not test. Those that depend on the init system come first."""
        if not settings.rejoin_delay_s(self.spec):
            yield UntestedItem(
                "A former primary starts PostgreSQL automatically at boot",
                "Outlast rejoins the node before starting it; if your hosts start PostgreSQL at boot, add --set "
                "repmgr.rejoin_delay=10",
            )
        yield UntestedItem(
            "repmgrd crashes",
            "a repmgrd crash does not trigger a failover, and the node cannot be promoted until repmgrd is restarted",
        )
        yield from super().untested()

    def power_off(self) -> FailureMode:
        """Return the failure in which the primary loses power.

        If ``rejoin_delay`` is set, the old primary boots as a primary again. The drill then keeps some clients
        connected directly to that node, to detect a split brain.
        """
        if not (delay_s := settings.rejoin_delay_s(self.spec)):
            return super().power_off()
        failure = self.replaced(
            "primary-power-off",
            "The primary loses power, and starts PostgreSQL when it boots",
            pg.step("host_power_off", "primary", "after_failover"),
            pinned=True,
        )
        return replace(failure, drill=replace(failure.drill, duration_s=failure.drill.duration_s + delay_s))


class RepmgrRemedies(pg.RemedyCatalog):
    """The remedies for repmgr, which add fencing, primary visibility consensus and reconnection settings."""

    def for_lost_writes(self) -> Iterator[Remedy]:
        """Yield the standard remedies, preceded by those that stop a standby from replacing a healthy primary."""
        yield from self._no_lone_promotion()
        yield from super().for_lost_writes()

    def for_two_writers(self) -> Iterator[Remedy]:
        """Yield the standard remedies, preceded by those that stop a standby from replacing a healthy primary."""
        yield from self._no_lone_promotion()
        yield from super().for_two_writers()

    def for_no_failover(self) -> Iterator[Remedy]:
        """Yield the remedies for a failover that did not happen.

        Depending on the cause, these are more reconnection attempts, a ping as the health check, and
        connection timeouts. The standard remedies follow.
        """
        if self.is_caused_by("primary-still-visible") and (attempts := self._enough_attempts()):
            yield Remedy(attempts, "Each further attempt delays a failover by reconnect_interval.")
        if self.is_caused_by("connection-check-hung"):
            yield Remedy(
                {"repmgr.connection_check_type": "ping"},
                "repmgrd no longer detects a primary that accepts connections but cannot run queries.",
            )
        yield from self._connect_timeout()
        yield from super().for_no_failover()

    def _connect_timeout(self) -> Iterator[Remedy]:
        if self.is_caused_by("no-connect-timeout"):
            options = settings.connection_options(self.spec) | conninfo_to_dict(settings.CONNECTION_OPTIONS)
            yield Remedy(
                {"repmgr.conninfo": " ".join(f"{name}={value}" for name, value in options.items())},
                "A health check fails if the primary does not respond for a few seconds.",
            )

    def for_needless_failover(self) -> Iterator[Remedy]:
        """Yield the remedies for an unnecessary failover.

        In order, they are ``primary_visibility_consensus``, a witness node, the remedies common to all systems, and
        more ``reconnect_attempts``.
        """
        yield from self._no_lone_promotion()
        yield from super().for_needless_failover()
        _, attempts, pause_s = settings.timing(self.spec).values()
        wanted = math.ceil(self.longest_fault_s() / pause_s) + 2
        if wanted > attempts:
            longer_s = (wanted - attempts) * (pause_s + settings.connect_timeout_s(self.spec))
            yield Remedy({"repmgr.reconnect_attempts": wanted}, f"A failover takes {longer_s} s longer.")

    def sync_on(self) -> Remedy:
        """Return the remedy that enables synchronous replication. repmgr never falls back to asynchronous commits."""
        stop = "when no standby is available"
        if self.mode.standbys == 1:
            stop = "while either node is down, because only one of them is a standby"
        return Remedy({"sync": "on"}, f"Each commit waits for a round trip to a standby. Writes stop {stop}.")

    def fences(self) -> Iterator[Remedy]:
        """Yield a remedy in which a primary that loses all its standbys stops itself.

        The delays aim to stop the primary before a standby is promoted.

        Yield nothing for two nodes without a witness, because the loss of the only standby would stop the
        primary.
        """
        has_one_standby = self.mode.standbys == 1
        if has_one_standby and not settings.witnesses(self.spec):
            return
        # This fencing cannot help after a restart of all nodes: a primary that starts without standbys never sees
        # one disconnect.
        if self.hits("stop_all_start_all"):
            return
        _, attempts, pause_s = settings.timing(self.spec).values()
        within_s = min((attempts - 1) * pause_s, (self.symptom.rto_s or math.inf) / 2)
        wait_s, check_s, sender_s = fence_timeouts_s(within_s)
        fence: dict[str, object] = {
            "repmgr.child_nodes_disconnect_command": "fence",
            "repmgr.child_nodes_disconnect_timeout": wait_s,
            "repmgr.child_nodes_check_interval": check_s,
            "postgresql.parameters.wal_sender_timeout": f"{sender_s}s",
        }
        trigger = "its last standby disconnects, even if only the standbys failed"
        if has_one_standby:
            fence["repmgr.child_nodes_connected_include_witness"] = True
            trigger = "the standby and the witness disconnect, even if only they failed"
        yield Remedy(
            fence,
            f"The primary stops itself about {wait_s + sender_s} s after {trigger}. "
            "Writes then stop until you start it again, so pause repmgrd before "
            "maintenance on the standbys. Asynchronous commits from before the stop can still be lost.",
        )

    def faster_failover(self) -> Iterator[Remedy]:
        """Yield remedies that shorten repmgrd's reconnection attempts, so that a failover fits within the RTO."""
        yield from self._connect_timeout()
        if (target_s := self.target_s()) is None:
            return
        look_s, attempts, pause_s = settings.timing(self.spec).values()
        connect_s = settings.connect_timeout_s(self.spec)
        pause = max(1, min(pause_s, int(target_s / 10)))
        fitting = int((target_s - settings.ELECTION_S - look_s) / (pause + connect_s))
        for count, wait in ((max(2, fitting), pause), (1, 1)):
            if self._has_consensus():
                count = max(count, attempts_for_consensus(look_s, wait))
            if count * (wait + connect_s) < attempts * (pause_s + connect_s):
                yield Remedy(
                    {"repmgr.reconnect_attempts": count, "repmgr.reconnect_interval": wait},
                    f"A primary that is unreachable for about {count * wait} s (currently {attempts * pause_s} s) is "
                    "replaced. With asynchronous replication, each failover can lose commits. "
                    "A fence must stop the old primary within that time.",
                )

    def advice(self) -> str:
        """Return specific advice for a missing majority or a failed rejoin, and otherwise the general advice."""
        if self.symptom.kind is FindingKind.NO_FAILOVER and REPMGR.of(self.spec).get("failover") == "manual":
            return (
                "repmgrd promotes no standby with failover=manual. Unless that is intended, set failover=automatic. "
                "repmgrd does not stop the old primary, so without fencing and synchronous replication, a failover "
                "can cause a split brain and lose commits."
            )
        if self.symptom.kind is FindingKind.NO_FAILOVER and self.is_caused_by("no-majority"):
            return (
                "repmgrd promotes a standby only if it can reach a majority of the nodes, including one in the "
                "primary's location. Keep a witness reachable in that location, or put all nodes in one location. "
                "With one location, a partition between sites can cause a split brain."
            )
        if self.symptom.kind is FindingKind.NO_REJOIN:
            return (
                "Read repmgrd's log on that node. If its data cannot be used, clone it again with repmgr standby "
                "clone --force. That destroys commits that exist only on that node, so copy its data directory first."
            )
        return super().advice()

    def _has_consensus(self) -> bool:
        return pg.text(REPMGR.of(self.spec).get("primary_visibility_consensus")) in ("on", "yes")

    def _enough_attempts(self) -> dict[str, int]:
        """Return a higher ``reconnect_attempts`` setting if ``primary_visibility_consensus`` needs it, or else {}.

        With too few attempts, the consensus check cancels the failover of a crashed primary.
        """
        look_s, attempts, pause_s = settings.timing(self.spec).values()
        needed = attempts_for_consensus(look_s, pause_s)
        return {"repmgr.reconnect_attempts": needed} if attempts < needed else {}

    def _no_lone_promotion(self) -> Iterator[Remedy]:
        """Yield the remedies that let a cut-off standby learn that its primary is alive.

        They are ``primary_visibility_consensus`` and a repmgr witness node.
        """
        consensus = {"repmgr.primary_visibility_consensus": True, **self._enough_attempts()}
        is_link_cut = any(entry.params.get("kind") == "replication-only" for entry in self.faults())
        has_other_to_ask = len(self.spec.nodes) + len(settings.witnesses(self.spec)) > 2
        if is_link_cut and has_other_to_ask and not self._has_consensus():
            yield Remedy(
                consensus, "No standby is promoted while another node or the witness can reach the primary."
            )
        if self.hits_standby() and not settings.witnesses(self.spec):
            services = to_document(self.spec)["services"]
            assert isinstance(services, list)
            yield Remedy(
                {"services": [*services, {"name": "witness", "kind": "witness"}], **consensus},
                "The witness requires a third host in the primary's location that runs a small PostgreSQL server.",
            )
