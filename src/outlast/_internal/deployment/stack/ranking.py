"""Orders clusters by their evidence of high availability, so that the one that the user means comes first."""

from __future__ import annotations

from contextlib import suppress
from pathlib import PurePath

from outlast._internal.deployment.discovery.file_names import is_for_trying_out
from outlast._internal.deployment.discovery.grouping import Group
from outlast._internal.deployment.discovery.loose_cluster import LooseCluster
from outlast._internal.deployment.formats.unknown import UnknownValueError
from outlast._internal.deployment.operators.cluster import OperatedCluster
from outlast._internal.deployment.operators.resource import WrongTypeError

Rank = tuple[bool, bool, bool, bool]
"""A sort key: whether a cluster is on loopback, has one server, lies among tests or examples, and lacks a proxy."""


def rank_of_files(members: Group, loose: LooseCluster | None) -> Rank:
    """Return the rank of a cluster that its manager's files describe."""
    has_backends = any(member.file.kind == "pgpool" and len(member.hosts) > 1 for member in members)
    is_trial = all(is_for_trying_out(member.file.listed.parts) for member in members)
    has_proxy = loose is None or any(map(loose.has, ("haproxy", "pgpool", "keepalived", "vip-manager")))
    is_local = bool(loose) and all(
        not member.hosts and member.endpoint.startswith(("127.", "localhost")) for member in members
    )
    return is_local, len(members) < 2 and not has_backends, is_trial, not has_proxy


def rank_of_manifest(cluster: OperatedCluster) -> Rank:
    """Return the rank of an operator's cluster, whose Service is its proxy."""
    is_single = True
    with suppress(UnknownValueError, WrongTypeError):
        is_single = not cluster.has_standbys
    return False, is_single, is_for_trying_out(PurePath(cluster.values.resource.file).parts[-4:]), False
