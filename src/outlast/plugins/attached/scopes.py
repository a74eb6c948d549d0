"""Picks the attached cluster among those that one manager lists, such as the formations of a monitor."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

from outlast.plugins.attached.managers import ListedMember
from outlast.plugins.attached.spec import as_name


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
    """Return the scopes that a set of servers may belong to.

    A different system identifier rules a scope out. Clones share their identifier, so they are distinguished
    by the servers' replication slots, then by their addresses, then by their names.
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
