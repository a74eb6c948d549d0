"""The failures that ``outlast assess`` tests when the lab runs the user's deployment files as written."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.tour import Steering, TourStep
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.services import SERVER_OWNERS, running
from outlast._internal.deployment.stack.facts import is_dcs_part_of_nodes
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.places.as_written.production.backups import BackupPlan
from outlast._internal.places.as_written.reading.effective import (
    deployed_cluster,
    effective_spec,
    manager_system,
)
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.running.managers import STACK_TYPES
from outlast._internal.places.as_written.scenarios.carriers import carriers_of
from outlast._internal.places.as_written.scenarios.circumstances import circumstances_of
from outlast._internal.places.as_written.scenarios.service_failures import (
    ServiceFailures,
    postgres_starts_at_boot,
)
from outlast._internal.places.as_written.scenarios.split_address import (
    allow_for_split_address,
    backup_cut_off,
)
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.postgres.failures.circumstances import Circumstances
from outlast._internal.postgres.failures.selection import STALE_NODE
from outlast._internal.postgres.failures.sequences import AFTER_ALL_STANDBYS
from outlast._internal.postgres.failures.standard import (
    BRIEF_S,
    START_S,
    UNTESTED_BACKUPS,
    FailureCatalog,
    step,
)
from outlast._internal.postgres.replication_mode import stated_mode
from outlast._internal.results.history.assessment import UntestedItem

_LAG_S: Final = 2


class StackFailures(FailureCatalog):
    """The failures to test in a lab that runs the user's deployment files as written.

    The catalog has the common failures, plus failures of Patroni, the DCS, the proxies and the proxies' hosts.
    """

    def __init__(self, spec: ClusterSpec) -> None:
        self._facts = facts_of(spec)
        self._has_patroni = self._facts["manager"] == "patroni"
        self._can_switch = self._facts["manager"] in STACK_TYPES
        stack = stack_of(spec)
        # A manager that starts PostgreSQL also rejoins a lost node.
        self.restarts_postgres = bool(running(stack, *SERVER_OWNERS))
        self._is_dcs_part_of_nodes = is_dcs_part_of_nodes(stack)
        dynamic = Deployment.of(stack).patroni.dynamic
        self._ttl_s, self._loop_s, self._retry_s = (
            dynamic.timing[key] for key in ("ttl", "loop_wait", "retry_timeout")
        )
        self.loop_s = self._loop_s if self._has_patroni else 0
        manager, effective = manager_system(spec), effective_spec(spec)
        mode = manager.replication_mode(effective)
        self._manager_catalog = manager.failure_catalog(effective, mode)
        self._modelled = {failure.drill.name: failure for failure in self._manager_catalog.failures()}
        # spec.sync is the mode that the lab runs, and effective.sync is the mode that the manager's settings give.
        # They may differ if the lab runs another Patroni release than the user, or if Patroni does not set the mode.
        if spec.sync != effective.sync:
            mode = replace(stated_mode(spec), parameters=mode.parameters)
            if self._has_patroni and mode.is_quorum:
                mode = replace(mode, is_strict=dynamic.is_strict)
        self._voters = _quorum_standbys(Deployment.of(stack))
        if self._voters:
            mode = replace(mode, standbys=len(self._voters))
        self.move = "failover" if self._has_patroni and mode.is_synchronous else "switchover"
        super().__init__(spec, mode)
        self._services = ServiceFailures(self, stack, self._loop_s + self._retry_s)

    def unseen_loop_s(self) -> float:
        """Return the interval, in seconds, at which repmgrd or Pgpool-II checks the servers."""
        return max((failure.unseen_loop_s for failure in self._modelled.values()), default=0)

    def candidates(self) -> list[str]:
        """Return the standbys whose tags and priorities allow a promotion.

        If there are none, return the first standby that the base class would choose.
        """
        moves = self._modelled["switchover"].drill.timeline if "switchover" in self._modelled else ()
        names = super().candidates()
        return [name for name in names if any(move.params["to"] == name for move in moves)] or names[:1]

    def awaited_standby(self) -> str:
        """Prefer a standby that is in pg_auto_failover's replication quorum."""
        return self._voters[0] if self._voters else super().awaited_standby()

    def steering(self) -> Steering:
        return "detach" if self._facts["manager"] == "pgpool" else self._manager_catalog.steering()

    def tour_step(self) -> TourStep:
        """repmgr's switchover does not run ``promote_command``, so it may not move the clients."""
        common = replace(super().tour_step(), carriers=carriers_of(self.spec, stack_of(self.spec)))
        return common if self.restarts_postgres else replace(common, move="loss")

    def redundant_hosts(self) -> list[str]:
        hosts = [*super().redundant_hosts(), *(service.name for service in self.spec.services)]
        return [host for host in hosts if not self._services.lone_proxy_loss(host)]

    def restarts_after_crash(self) -> bool:
        servers = running(stack_of(self.spec), "postgres")
        return self.restarts_postgres or any(server.unit.get("Restart", "no") != "no" for server in servers)

    def standby_loss_stalls(self) -> bool:
        """Return whether losing a standby stalls clients. It does with Pgpool-II, whose sessions use every server."""
        return bool(self._hosts_of("pgpool")) or super().standby_loss_stalls()

    def _standby_away_s(self) -> float:
        """Return how many seconds a standby's host stays down in a drill.

        If a standby's host is also a DCS member, the primary may lose the DCS together with that host. The primary
        then goes on committing until it demotes itself. To show that effect, the fault must last until after the
        demotion.
        """
        members = {member.name for member in self.spec.dcs}
        if self._is_dcs_part_of_nodes or any(node.name in members for node in self.standbys):
            return max(BRIEF_S, self._loop_s + self._retry_s + 3)
        return super()._standby_away_s()

    def _fence_delay_s(self) -> float:
        return deployed_cluster(self.spec, stack_of(self.spec)).fence_delay_s()

    def _hosts_of(self, program: str) -> list[str]:
        return [name for name, host in self._facts["hosts"].items() if program in host["units"]]

    def tolerated_s(self) -> float:
        """Return the seconds of disruption that the manager tolerates: for Patroni, ``retry_timeout``.

        Without ``failsafe_mode``, a primary that cannot reach the DCS for longer than ``retry_timeout`` demotes itself.
        """
        if self._has_patroni:
            return self._retry_s
        return self._manager_catalog.tolerated_s() if self.restarts_postgres else 0

    def stall_range_s(self) -> tuple[float, float]:
        return self._manager_catalog.stall_range_s()

    def supports(self, name: str) -> bool:
        if self._has_patroni:
            return True
        if name == STALE_NODE and self._facts["manager"] == "repmgr":
            # This drill needs a stale node to start by itself. Unless PostgreSQL starts at boot, an administrator
            # decides which node starts.
            return postgres_starts_at_boot(stack_of(self.spec))
        if len(self.circumstances.vrrp_hosts) > 1 and name == "network-flaps":
            # With several keepalived hosts, this drill isolates one of them instead of the primary. That host may be
            # a standby, and without a DCS an isolated standby could promote itself.
            return False
        return self._manager_catalog.supports(name.removeprefix("primary-"))

    def cuts_standby_link(self) -> bool:
        return self._manager_catalog.cuts_standby_link()

    @cached_property
    def circumstances(self) -> Circumstances:
        return circumstances_of(self.spec)

    def partition(self) -> FailureMode:
        return allow_for_split_address(super().partition(), self.spec)

    def partition_heal(self) -> float | str:
        """Return when to heal a partition of the primary.

        The base class extends the partition, so that clients can write to two primaries. Patroni demotes the isolated
        primary before it promotes another node, so the partition can end once the failover is done.
        """
        return "after_failover" if self._has_patroni else super().partition_heal()

    def dangerous(self) -> Iterator[FailureMode]:
        """Yield the failures in which the manager that has started the primary's PostgreSQL dies or hangs.

        These drills can pass without a failover, because systemd may restart the manager.
        """
        if not self.restarts_postgres:
            return
        manager, away_s = "pg_autoctl", self.stall_range_s()[1] + BRIEF_S
        if self._has_patroni:
            manager, away_s = "Patroni", self._ttl_s + self._renewed_lease_s() + self._loop_s + BRIEF_S
        for fault, name, verb in (
            ("process_kill", "manager-kill", "dies"),
            ("process_pause", "manager-hang", "hangs"),
        ):
            failure = self.failure(
                name,
                f"{manager} {verb} on the primary while PostgreSQL keeps running",
                [step(fault, "primary", away_s, process="manager")],
                START_S + away_s + BRIEF_S,
                {},
                pinned=True,
            )
            yield replace(failure, extra_outage_s=self._renewed_lease_s())

    def _renewed_lease_s(self) -> float:
        """Return the seconds by which a failover may be delayed if a watchdog reset also takes down the DCS leader.

        This can happen only if the primary's host has a watchdog and is also a DCS member. The DCS election that
        follows the reset restarts the time to live of Patroni's leader key.
        """
        shares_host = any(member.name == self.spec.primary().name for member in self.spec.dcs)
        return self._ttl_s if self.spec.watchdog and shares_host else 0

    def of_manager(self) -> Iterator[FailureMode]:
        """Yield the failures in which the DCS loses its quorum, or a host with supporting services is lost.

        Such a host is one of these:

        - A dedicated DCS host.
        - A standby's host, if it runs a program that the primary's host lacks.
        - The host of another service, such as a proxy.
        """
        if self.spec.dcs or self._is_dcs_part_of_nodes:
            down_s = self._loop_s + self._retry_s + BRIEF_S
            if self._is_dcs_part_of_nodes:
                down = step("net_partition", "all", down_s, kind="dcs-only")
            else:
                down = step("dcs_kill", "dcs-majority", down_s)
            yield self.survived("dcs-down", "The DCS loses its quorum", down, outage_s=4)
        nodes = {node.name: frozenset(self._facts["hosts"][node.name]["units"]) for node in self.spec.nodes}
        dedicated = [
            member.name for member in self.spec.dcs if len(self._facts["hosts"][member.name]["units"]) == 1
        ]
        if dedicated and len(self.spec.dcs) > 1:
            yield self._dcs_host_lost(dedicated[0])
        kinds = {nodes[node.name]: node.name for node in reversed(self.standbys)}
        for programs, name in kinds.items():
            if own := sorted(programs - nodes[self.spec.primary().name]):
                off = step("host_power_off", name, self.failover_s + 3)
                failure = self.survived(
                    f"{name}-power-off", f"{name} loses power, with {' and '.join(own)}", off
                )
                yield replace(failure, needs_manual_recovery=self.blocked_commits())
        for host in self.spec.members()[len(nodes) :]:
            if lone := self._services.lone_proxy_loss(host.name):
                yield lone
            elif host.name in self._hosts_of("pg_autoctl"):
                for failure in self._manager_catalog.of_manager():
                    yield replace(failure, drill=replace(failure.drill, route=self.route))
            elif host in self.spec.services:
                off = step("host_power_off", host.name, self.failover_s + 3)
                yield self.survived(f"{host.name}-power-off", f"{host.name} loses power", off)

    def _is_behind_proxy(self) -> bool:
        return any(map(self._hosts_of, ("haproxy", "pgbouncer", "pgpool")))

    def pitfalls(self) -> Iterator[FailureMode]:
        """Yield the failures that test known weaknesses of the settings."""
        pools = self._hosts_of("pgpool")
        for name, failure in self._modelled.items():
            timeline = failure.drill.timeline
            if name == "balancer-loses-primary":
                if self.spec.primary().name in pools:
                    continue  # the partition of the primary already tests this
                timeline = tuple(replace(cut, params={"peers": ",".join(pools)}) for cut in timeline)
            if failure.origin == "weakness" and name != "client-without-timeouts":
                yield replace(failure, drill=replace(failure.drill, route=self.route, timeline=timeline))
        if not self.restarts_postgres and len(self.standbys) > 1:
            yield self.weakness(self._lagging_favourite())

    def _lagging_favourite(self) -> FailureMode:
        """Return a failover in which the standby that is first in line lacks commits that another has."""
        primary, standby = self.spec.primary().name, self.candidates()[0]
        return self.replaced(
            "lag-then-power-off",
            "The first standby falls behind, and then the primary loses power",
            step("net_partition", standby, 2 * _LAG_S, kind="replication-only", peers=primary),
            step("host_power_off", primary, "after_failover", START_S + _LAG_S),
        )

    def failures(self) -> Iterator[FailureMode]:
        """Yield the common failures, and those of the services.

        Omit the switchover if the manager has no such command.
        """
        listed = [
            failure
            for failure in super().failures()
            if self._can_switch or failure.drill.name != "switchover"
        ]
        yield from listed
        yield from self._services.host_losses(listed)
        yield from self._services.rolling_reboot()
        yield from self._services.of_services()
        if isinstance(cut_off := backup_cut_off(self), FailureMode):
            yield cut_off

    def untested(self) -> Iterator[UntestedItem]:
        """Yield what the assessment does not test, including what the lab's sandboxed hosts cannot reproduce."""
        if not self._can_switch:
            yield UntestedItem("A planned switchover", "put your runbook's commands in a drill")
        yield from self._services.untested()
        if isinstance(cut_off := backup_cut_off(self), UntestedItem):
            yield cut_off
        yield from self.untested_on_sealed_hosts()
        yield from (
            item for item in self._manager_catalog.untested_of_manager() if item.what != AFTER_ALL_STANDBYS
        )
        if not self.restarts_postgres:
            yield UntestedItem(
                "Your own way of bringing back a node whose PostgreSQL stays down",
                "the rebuild test copies the primary's data; put your runbook's commands in a drill",
            )
        if BackupPlan.of(stack_of(self.spec)).tool:
            yield UntestedItem(
                "A procedure for a restore that is neither a bootstrap method nor a script that takes only the time",
                "the restore test goes by the manuals; put your own commands in a drill",
            )
        yield from (item for item in super().untested() if item != UNTESTED_BACKUPS)

    def untested_on_sealed_hosts(self) -> Iterator[UntestedItem]:
        """Yield the mistakes that would cause trouble on the user's real hosts, but not on sandboxed lab hosts."""
        if stack_of(self.spec).observed:
            yield UntestedItem(
                "SELinux and AppArmor rules, and whether other hosts accept an SSH key",
                "outlast collect does not observe these, and the lab's hosts allow everything",
            )
        else:
            yield UntestedItem(
                "Mistakes in file ownership, SSH keys, certificates and firewalls",
                "the lab's hosts allow everything; `outlast collect` logs in to yours, and checks these without "
                "changing anything",
            )
            yield UntestedItem("SELinux and AppArmor rules", "no lab enforces them")


def _quorum_standbys(deployment: Deployment) -> list[str]:
    """Return the hosts of the standbys in pg_auto_failover's replication quorum."""
    return [
        node.settings.host for node in deployment.keepers[1:] if deployment.formation.is_in_quorum(node.name)
    ]
