"""The rule for releases with a bug that causes an outage or loses data.

Each entry comes from the program's release notes, commits or issue tracker.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final

from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.releases import is_older, version_key
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample


@dataclass(frozen=True, slots=True)
class KnownBug:
    """A bug in some releases of a program.

    Attributes:
        backports: The releases of older series that also have the fix.
        applies: Returns whether a cluster's settings expose the cluster to the bug.
    """

    fixed_in: str
    effect: str
    since: str = "0"
    backports: tuple[str, ...] = ()
    applies: Callable[[Deployment], bool] = lambda _: True

    def is_in(self, version: str) -> bool:
        """Return whether the release ``version`` has this bug."""
        series = version_key(version)[:2]
        fix = next(
            (backport for backport in self.backports if version_key(backport)[:2] == series), self.fixed_in
        )
        return not is_older(version, self.since) and is_older(version, fix)


def _uses_serf_health(deployment: Deployment) -> bool:
    configs = deployment.patroni.configs
    return any(local.dcs_kind == "consul" and not local.settings["consul.checks"] for local in configs)


def _has_tls_api(deployment: Deployment) -> bool:
    return any(node.api_has_tls for node in deployment.nodes)


def _archives(deployment: Deployment) -> bool:
    return any(server.archives for server in deployment.parameter_sets)


def _sends_feedback(deployment: Deployment) -> bool:
    return any(server.boolean("hot_standby_feedback") for server in deployment.parameter_sets)


def _uses_etcd(deployment: Deployment) -> bool:
    return any(local.dcs_kind in ("etcd", "etcd3") for local in deployment.patroni.configs)


def _has_failsafe_on_etcd(deployment: Deployment) -> bool:
    nodes = deployment.patroni.nodes
    return any(node.dynamic.has_failsafe and node.local.dcs_kind == "etcd3" for node in nodes)


def _limits_memory(deployment: Deployment) -> bool:
    modes = (
        patroni.host.kernel_settings().get("vm.overcommit_memory")
        for patroni in deployment.running("patroni")
    )
    return any(mode and mode.text == "2" for mode in modes)


def _disconnects_standbys(deployment: Deployment) -> bool:
    return any(node.is_on("standby_disconnect_on_failover") for node in deployment.repmgr_nodes)


_API_HANGS: Final = "the REST API, so that health checks drop a healthy primary"
_PATRONI_BUGS: Final = (
    KnownBug("1.4.4", "A paused cluster demotes its primary when the DCS fails"),
    KnownBug("1.6.4", "A brief network fault makes Consul drop the leader key", applies=_uses_serf_health),
    KnownBug("2.0.0", f"A client that stalls in the TLS handshake blocks {_API_HANGS}", applies=_has_tls_api),
    KnownBug(
        "2.1.0",
        "After the primary's shutdown, the standbys can seem a WAL segment behind, and none is promoted",
        since="2.0",
        applies=_archives,
    ),
    KnownBug("2.1.5", "No failover happens when the primary's storage disappears"),
    KnownBug("3.1.0", "A primary that a full disk has crashed is restarted in a loop, with no failover"),
    KnownBug("3.1.0", "A primary that has hung can win the leader race after another node was promoted"),
    KnownBug(
        "4.0.2",
        "After a switchover, unused slots keep VACUUM from removing dead rows",
        since="3.2",
        backports=("3.3.3",),
        applies=_sends_feedback,
    ),
    KnownBug(
        "4.0.6",
        "An etcd member that returns from a partition can serve old data, which demotes the new primary",
        backports=("3.3.7",),
        applies=_uses_etcd,
    ),
    KnownBug(
        "4.0.7",
        "When etcd fails, the primary can be demoted despite failsafe_mode",
        backports=("3.3.8",),
        applies=_has_failsafe_on_etcd,
    ),
    KnownBug(
        "4.1.1",
        f"With Python 3.11 or later, a shortage of memory can hang {_API_HANGS}",
        backports=("3.3.9", "4.0.8"),
        applies=_limits_memory,
    ),
    KnownBug("4.1.6", f"A few clients that stall can block {_API_HANGS}", since="4.1.1"),
)
_REPMGR_BUGS: Final = (
    KnownBug(
        "4.3", "A failover goes wrong if a primary reappears during it, or if a candidate's repmgrd is down"
    ),
    KnownBug(
        "5.2.1", "repmgrd exits when its own PostgreSQL stops", since="5.2", applies=_disconnects_standbys
    ),
)
_BUGS: Final = {
    "patroni": _PATRONI_BUGS,
    "repmgrd": _REPMGR_BUGS,
    "etcd": (KnownBug("3.5.3", "A member that is killed can lose committed changes", since="3.5"),),
    "keepalived": (KnownBug("2.0.0", "A restart of the network removes the virtual address unnoticed"),),
}


@ReviewRule(
    name="known-bugs",
    title="A program's release has known bugs",
    severity="warning",
    summary="{program} {version} has known bugs that can affect this cluster",
    consequence="{effects}",
    correction="Upgrade to {fixed_in} or later, unless your distribution has backported the fixes.",
    usual_words={"effects": "They cause outages or lose data. The finding describes each one."},
    source="The release notes and commits of Patroni, repmgr and etcd; keepalived#836",
    example=RuleExample(
        cluster="by host", files="versions.txt", bad="db1 etcd: etcd 3.5.1", good="db1 etcd: etcd 3.5.21"
    ),
)
def check_releases(deployment: Deployment) -> Iterator[Problem]:
    """Report each program whose release, according to ``versions.txt``, has bugs that affect this cluster.

    The recommended release fixes all known bugs that apply to the cluster.
    """
    listing = deployment.stack.versions_file
    for service in deployment.running(*_BUGS):
        version = service.host.versions.get(service.program)
        if not listing or not version:
            continue
        relevant = [bug for bug in _BUGS[service.program] if bug.applies(deployment)]
        if bugs := [bug for bug in relevant if bug.is_in(version)]:
            effects = " ".join(f"{bug.effect} (fixed in {bug.fixed_in})." for bug in bugs)
            words = {"program": service.program, "version": version, "fixed_in": relevant[-1].fixed_in}
            yield Problem(FileSetting("versions", listing.origin), {**words, "effects": effects})
