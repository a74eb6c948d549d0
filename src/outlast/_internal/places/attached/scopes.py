"""Picks the cluster to attach when a manager lists several, as a pg_auto_failover monitor does with its formations."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

from outlast._internal.places.attached.managers import ListedMember
from outlast._internal.places.attached.spec import as_name


def scopes_of(members: Sequence[ListedMember]) -> list[str]:
    """Return the distinct scopes (cluster names) of the members, sorted."""
    return sorted({member.scope for member in members})


def matching_scopes(
    members: Sequence[ListedMember],
    system_ids: Collection[str],
    *,
    slots: Collection[str] = (),
    places: Collection[tuple[str, int]] = (),
    names: Collection[str] = (),
) -> list[str]:
    """Return the scopes (cluster names) among `members` that the servers being attached may belong to.

    The other arguments describe those servers. A scope with a different PostgreSQL system identifier is ruled out.
    Cloned clusters share their identifier, so they are told apart by the servers' replication slots, then by their
    hosts and ports (`places`), then by their names.
    """
    if any(system_ids):
        members = [member for member in members if member.system_id in system_ids]
    tests: tuple[Callable[[ListedMember], bool], ...] = (
        lambda member: member.slot in slots,
        lambda member: (member.host, member.port) in places,
        lambda member: as_name(member.name) in names,
    )
    for test in tests:
        if matching := {member.scope for member in members if test(member)}:
            members = [member for member in members if member.scope in matching]
    return scopes_of(members)
