"""The clients of attached clusters' managers, as release 0.2 offered them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import SimpleNamespace

from outlast._internal.places.attached.identity import ServerIdentity
from outlast._internal.places.attached.managers import ListedMember, ManagerAccess, PrimaryManager
from outlast._internal.places.attached.spec import AttachedSpec
from outlast._internal.systems.pg_auto_failover.attachment import OutsideMonitor
from outlast._internal.systems.pg_auto_failover.settings import FORMATION, GROUP


class DsnMonitor(OutsideMonitor):
    """An ``OutsideMonitor`` that also accepts the monitor's connection string in place of ``access``.

    A connection string identifies no group, so the client then prefers the default formation's first group.
    """

    def __init__(self, access: ManagerAccess | str | None = None, *, dsn: str | None = None) -> None:
        given = access if dsn is None else dsn
        if given is None:
            raise TypeError("OutsideMonitor() needs access or dsn")
        self._has_only_dsn = isinstance(given, str)
        super().__init__(ManagerAccess({}, given, "", "") if isinstance(given, str) else given)

    async def places(self) -> tuple[list[tuple[str, str, int, bool]], dict[str, int]]:
        """Return each node's name, host, port and whether it is to take writes, and the monitor's timeouts."""
        nodes = [(member.name, member.host, member.port, member.leads) for member in await self.members()]
        return nodes, await self.timeouts()

    def _group(
        self, members: Sequence[ListedMember], servers: Mapping[str, ServerIdentity]
    ) -> list[ListedMember]:
        if self._has_only_dsn and not servers:
            members = [member for member in members if member.scope == f"{FORMATION}/{GROUP}"] or members
        return super()._group(members, servers)


def manager_of(attached: AttachedSpec) -> PrimaryManager | None:
    """Return a client of an attached cluster's manager, or None if the manager is unknown."""
    manager = attached.attachment.manager(attached.access) if attached.attachment else None
    return DsnMonitor(attached.access) if type(manager) is OutsideMonitor else manager


replacements = SimpleNamespace(OutsideMonitor=DsnMonitor, manager_of=manager_of)
