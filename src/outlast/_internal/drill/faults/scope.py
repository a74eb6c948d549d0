"""The kinds of host that a fault can target."""

from __future__ import annotations

from enum import Flag, auto


class Scope(Flag):
    """Kinds of host. A fault's ``scope`` lists the kinds that the fault can target."""

    PRIMARY = auto()
    STANDBY = auto()
    MONITOR = auto()  # a PostgreSQL server with no user data: pg_auto_failover's monitor, repmgr's witness
    DCS = auto()
    SERVICE = auto()  # such as a proxy, an exporter or a name server
    CLIENT = auto()

    NODES = PRIMARY | STANDBY
    SERVERS = NODES | MONITOR
    MEMBERS = SERVERS | DCS | SERVICE
    HOSTS = MEMBERS | CLIENT

    def describe(self) -> str:
        """Describe these kinds of host for use in a message."""
        names, left = [], self
        for kinds, name in _NAMES.items():
            if kinds in left:
                names.append(name)
                left &= ~kinds
        return " or ".join(names)


_NAMES = {
    Scope.MEMBERS: "a cluster member",
    Scope.NODES: "a node",
    Scope.PRIMARY: "the primary",
    Scope.STANDBY: "a standby",
    Scope.MONITOR: "a monitor or witness",
    Scope.DCS: "a DCS member",
    Scope.SERVICE: "a proxy or other service",
    Scope.CLIENT: "the client host",
}
