"""Builds the failures in which two keepalived hosts hold the clients' virtual address at once."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.keepalived import VrrpInstance
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.places.as_written.production.client_path import entry_addresses, first_holders
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.postgres.failures.standard import START_S, FailureCatalog, step
from outlast._internal.postgres.failures.steps import WATCH_S
from outlast._internal.results.history.assessment import UntestedItem

_NAME: Final = "vrrp-backup-cut-off"
_TITLE: Final = "A backup for the virtual address is cut off, but not from the clients"
_NO_QUORUM: Final = "VRRP has no quorum, so a host that is cut off takes the virtual address too"
_TAKEOVER_ADVERTS: Final = 4
_SHOWN_S: Final = 10
"""The downtime that shows the risk, without keeping the host cut off for the user's entire RTO."""


def backup_cut_off(catalog: FailureCatalog) -> FailureMode | UntestedItem | None:
    """Return the failure, or why it is not tested. Return None unless several hosts may hold the clients' address.

    An address that follows the primary should stay there. For any other, the downtime is a remaining risk.
    """
    peers = _find_peers(catalog.spec)
    hosts = {peer.keepalived.host_name for peer in peers}
    if len(hosts) < 2:
        return None
    backup = _choose_backup(catalog.spec, hosts)
    if backup is None:
        reason = f"the manager may promote a standby that is cut off; write it as a drill. {_NO_QUORUM}"
        return UntestedItem(_TITLE, reason)
    return _build_failure(catalog, backup, peers)


def _find_peers(spec: ClusterSpec) -> list[VrrpInstance]:
    """Return the VRRP peers that may hold the clients' address."""
    address, _ = entry_addresses(spec)[0]
    return [peer for peer in Deployment.of(stack_of(spec)).vrrp_peers if address in peer.addresses]


def _choose_backup(spec: ClusterSpec, hosts: set[str]) -> str | None:
    """Return a host that can be cut off without causing a promotion, or None."""
    candidates = hosts - {spec.primary().name}
    if facts_of(spec)["manager"] != "patroni":
        candidates -= {node.name for node in spec.nodes}
    if not candidates:
        return None
    address, _ = entry_addresses(spec)[0]
    backups = candidates.difference(first_holders(spec, stack_of(spec), address))
    # Prefer the last host, because the first standby is usually the synchronous one.
    return max(backups or candidates)


def _build_failure(catalog: FailureCatalog, backup: str, peers: list[VrrpInstance]) -> FailureMode:
    cut_s = _TAKEOVER_ADVERTS * max(peer.advert_interval_s for peer in peers) + 2 * _SHOWN_S
    cut = step("net_partition", backup, cut_s)
    duration_s = START_S + cut_s + WATCH_S
    if any(peer.follows_primary for peer in peers):
        failure = catalog.failure(_NAME, _TITLE, [cut], duration_s, {})
        stall_s = catalog.sender_timeout_s() if catalog.standby_loss_stalls() else 0
        return replace(failure, needs_manual_recovery=catalog.blocked_commits(), extra_outage_s=stall_s)
    failure = catalog.failure(_NAME, _TITLE, [cut], duration_s, {"outage_s": _SHOWN_S})
    return replace(failure, unavoidable=_NO_QUORUM)


def allow_for_split_address(partition: FailureMode, spec: ClusterSpec) -> FailureMode:
    """Return the partition of the primary, healed on schedule if its host keeps taking the clients back.

    Service cannot become steady while that partition lasts, which is the risk that ``backup_cut_off`` reports. The
    failover, the data and the recovery after the healing are still judged.
    """
    peers = _find_peers(spec)
    own = [peer for peer in peers if peer.keepalived.host_name == spec.primary().name]
    if len(peers) > 1 and any(peer.announces_regularly and not peer.follows_primary for peer in own):
        return replace(partition, is_brief=True)
    return partition
