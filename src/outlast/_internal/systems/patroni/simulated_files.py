"""Completes the effective settings of the user's Patroni files for the simulator, and lists what it approximates."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

from outlast._internal.base.config.cluster import DCS_MAX, ClusterSpec
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.formats.conf_units import as_number
from outlast._internal.deployment.formats.patroni import parse_int
from outlast._internal.deployment.formats.standby_names import standby_names
from outlast._internal.deployment.model.patroni_dynamic import PatroniDynamicConfig, effective_timing
from outlast._internal.deployment.model.patroni_local import PatroniLocalConfig
from outlast._internal.deployment.patroni_releases import SETTINGS_BY_ROLE
from outlast._internal.postgres.deployed.cluster import DeployedCluster
from outlast._internal.postgres.editing.postgresql_conf import STANDBY_NAMES
from outlast._internal.systems.etcd.section import ELECTION, ELECTION_MAX_MS, HEARTBEAT, OPTIONS
from outlast._internal.systems.patroni.section import APPROXIMATED
from outlast._internal.systems.patroni.settings import WATCHDOG_MARGIN_S

_NUMBERS: Final = ("maximum_lag_on_syncnode", "max_timelines_history", "primary_race_backoff")


@dataclass(frozen=True, slots=True)
class SimulatedFiles:
    """Builds the simulator's spec. ``dynamic`` is the dynamic configuration as the first primary reads it."""

    cluster: DeployedCluster
    dynamic: PatroniDynamicConfig

    def spec(self) -> ClusterSpec:
        """Return the spec. Its nodes are named after their hosts, so that a lab can run the drills that it proposes."""
        keys = self.cluster.effective_keys()
        keys["nodes"] = [node | {"tags": self._tags(node["name"]) | node["tags"]} for node in keys["nodes"]]
        keys["patroni"] |= self._patroni_settings()
        parameters = keys["postgresql"]["parameters"]
        if STANDBY_NAMES in parameters:
            parameters[STANDBY_NAMES] = self._with_host_names(parameters[STANDBY_NAMES])
        timeout = self.cluster.parameters_on(self.cluster.hosts[0])["wal_receiver_timeout"]
        if (timeout_ms := as_number(timeout.text, "ms")) is not None:
            parameters["wal_receiver_timeout"] = f"{timeout_ms:.0f}ms"
        keys |= {"services": [], "client_route": None, "haproxy": {}, "pgbouncer": {}}
        keys |= {"dcs": self.cluster.unused_names("etcd", self._etcd_count), "etcd": self._etcd_timing()}
        listed = (
            LabDifference(file=APPROXIMATED, yours=yours, lab=lab) for yours, lab in self._approximations()
        )
        return ClusterSpec(**keys, differences=tuple(listed))

    @property
    def _members(self) -> dict[str, PatroniLocalConfig]:
        return self.cluster.deployment.patroni.members

    @property
    def _first(self) -> PatroniLocalConfig:
        return self._members[self.cluster.hosts[0]]

    def _host_of(self, name: str) -> str | None:
        hosts = {(member.name.text or host).lower(): host for host, member in self._members.items()}
        return hosts.get(name.lower())

    def _with_host_names(self, listed: str) -> str:
        wanted = standby_names(listed)
        names = (name if name == "*" else f'"{self._host_of(name) or name}"' for name in wanted.names)
        return f"{'ANY' if wanted.quorum else 'FIRST'} {wanted.count} ({', '.join(names)})"

    def _tags(self, host: str) -> dict[str, Any]:
        stated = self._members[host].settings.below("tags")
        tags: dict[str, Any] = {
            "nostream": not self._members[host].streams,
            "clonefrom": bool(stated["clonefrom"].value),
        }
        if (priority := parse_int(stated["sync_priority"].value)) is not None:
            tags["sync_priority"] = max(priority, 0)
        if (upstream := self._host_of(stated["replicatefrom"].text)) not in (None, host):
            tags["replicatefrom"] = upstream
        return tags

    def _patroni_settings(self) -> dict[str, Any]:
        dynamic = self.dynamic
        settings: dict[str, Any] = effective_timing(dynamic.timing)
        settings["primary_stop_timeout"] = dynamic.primary_stop_timeout_s
        for key in _NUMBERS:
            if (number := parse_int(dynamic.settings[key].value) or 0) > 0:
                settings[key] = number
        if margin := self._first.settings["watchdog.safety_margin"]:
            settings["watchdog"] = {"safety_margin": margin.number(WATCHDOG_MARGIN_S)}
        return settings

    @property
    def _voters(self) -> list[str]:
        return self.cluster.deployment.stores.voting_hosts or self.cluster.hosts

    @property
    def _etcd_count(self) -> int:
        """The odd number of members that survives as many failures as the user's DCS."""
        count = min(len(self._voters), DCS_MAX)
        return count if count % 2 else count - 1

    def _etcd_timing(self) -> dict[str, int]:
        for member in self.cluster.deployment.stores.etcd_members:
            heartbeat_ms, election_ms = member.milliseconds(HEARTBEAT), member.milliseconds(ELECTION)
            if heartbeat_ms and election_ms and 5 * heartbeat_ms <= election_ms <= ELECTION_MAX_MS:
                return {HEARTBEAT: heartbeat_ms, ELECTION: election_ms}
        return {ELECTION: int(OPTIONS[ELECTION][0])}

    def _approximations(self) -> Iterator[tuple[str, str]]:
        """Yield each thing that the simulator cannot reproduce, and what it does instead."""
        cluster, dynamic = self.cluster, self.dynamic
        for proxy in ("haproxy", "pgbouncer", "pgpool"):
            if cluster.deployment.running(proxy):
                yield proxy, "clients bypass proxies and their health checks"
        is_apart = set(self._voters).isdisjoint(cluster.hosts) and len(self._voters) == self._etcd_count
        if not is_apart or self._first.dcs_kind != "etcd3":
            yield self._first.dcs_kind, f"the DCS is a {self._etcd_count}-member etcd on hosts of its own"
        first, *others = cluster.specs()
        if any(other != first for other in others):
            yield "settings that differ between nodes", f"every node has those of {cluster.hosts[0]}"
        if effective_timing(dynamic.timing) != dynamic.timing:
            yield (
                "ttl, loop_wait and retry_timeout",
                "they are adjusted to the limits of the simulated Patroni",
            )
        if any(member.settings["site"] for member in self._members.values()):
            yield "site and synchronous_cross_site", "all nodes are in one site"
        server = self._first.postgresql(dynamic)
        for setting in SETTINGS_BY_ROLE:
            if server[setting.key.removeprefix("postgresql.")]:
                yield setting.key, "the cluster runs without this setting"
        if dynamic.is_paused or dynamic.is_standby_cluster or self._first.citus_group is not None:
            yield "pause, standby_cluster and citus", "the cluster runs without these settings"
