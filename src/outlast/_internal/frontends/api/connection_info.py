"""Builds connection strings and driver arguments for programs outside the lab."""

from __future__ import annotations

import warnings
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final
from urllib.parse import quote, urlencode

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast._internal.base.errors import ConfigError
from outlast._internal.postgres.servers.dsn import multi_host_dsn

ATTRIBUTES: Final[Mapping[str, str]] = {
    "primary": "read-write",
    "standby": "prefer-standby",
    "any": "any",
}
"""Roles that a program may ask for, and libpq's ``target_session_attrs`` for each."""

_ASYNCPG_PARAMETERS: Final = (
    "sslmode",
    "sslrootcert",
    "sslcert",
    "sslkey",
    "sslpassword",
    "sslcrl",
    "sslnegotiation",
    "ssl_min_protocol_version",
    "ssl_max_protocol_version",
    "krbsrvname",
    "gsslib",
    "application_name",
    "options",
)
"""The libpq parameters that work in asyncpg's URL. It sends unknown ones to the server, which rejects them."""
_LIBPQ_SAFEGUARDS: Final[Mapping[str, tuple[str, ...]]] = {
    "require_auth": (),
    "channel_binding": ("disable", "prefer"),
    "gssencmode": ("disable", "prefer"),
    "requirepeer": (),
    "sslcertmode": ("allow",),
    "sslcrldir": (),
}
"""The security parameters that asyncpg lacks, each with the values that demand nothing."""


@dataclass(frozen=True, slots=True)
class ConnectionInfo:
    """The addresses and connection settings of a cluster's servers.

    Attributes:
        servers: The host and port of each server by name, in the order in which a client tries them.
        passfile: The password file, or None for libpq's default.
        others: Additional libpq parameters, which are added to each connection string and URL.
        primary: An address that always routes to the primary, such as a Kubernetes Service. None if there is none.
    """

    servers: Mapping[str, tuple[str, int]]
    database: str
    user: str
    passfile: str | None = None
    others: Mapping[str, str] | None = None
    primary: tuple[str, int] | None = None
    entry: tuple[tuple[str, int], ...] = ()
    """The addresses through which the cluster routes clients to the primary, such as its proxies, or () if none.

    For the role ``primary``, they take precedence over the ``primary`` attribute.
    """
    hostaddrs: Mapping[str, str] | None = None
    """libpq's ``hostaddr`` for the servers that have one, by name."""
    endpoint: tuple[str, int] | None = None
    """The address that stands in for a managed database's name, or None if the cluster has no such name."""

    def _hostaddrs_of(self, role: str) -> list[str]:
        """Return the ``hostaddr``, or "", of each server to try. The list is empty if no server has one."""
        if not self.hostaddrs:
            return []
        names = [role] if role in self.servers else list(self.servers)
        return [self.hostaddrs.get(name, "") for name in names]

    def of(self, role: str) -> tuple[Sequence[tuple[str, int]], str]:
        """Return the servers to try for a role or a node, and the value of ``target_session_attrs``."""
        if role == "primary" and self.entry:
            return list(self.entry), "read-write" if self.entry[1:] else "any"
        if role in self.servers:
            return [self.servers[role]], "any"
        if role == "endpoint":
            if self.endpoint is None:
                hint = "use the preset managed, or set endpoint.stale_for"
                raise ConfigError("this cluster has no endpoint", hint=hint)
            return [self.endpoint], "any"
        if role not in ATTRIBUTES:
            there = ", ".join((*ATTRIBUTES, *self.servers))
            raise ConfigError(f"{role!r} is neither a role nor a node", hint=f"choose one of: {there}")
        if role == "primary" and self.primary:
            return [self.primary], ATTRIBUTES[role]
        return list(self.servers.values()), ATTRIBUTES[role]

    def dsn(self, role: str, **parameters: str | int) -> str:
        """Return a libpq connection string, with ``parameters`` added or overridden."""
        hosts, attributes = self.of(role)
        own: dict[str, str | int] = {"passfile": self.passfile} if self.passfile else {}
        if "host" not in parameters and (addresses := self._hostaddrs_of(role)):
            own["hostaddr"] = ",".join(addresses)
        text = multi_host_dsn(hosts, self.database, self.user, attributes)
        return make_conninfo(text, **{**(self.others or {}), **own, **parameters})

    def url(self, role: str, scheme: str = "postgresql+psycopg", **parameters: str | int) -> str:
        """Return a SQLAlchemy URL, with one ``host=HOST:PORT`` parameter for each server."""
        settings = {key: str(value) for key, value in conninfo_to_dict(self.dsn(role, **parameters)).items()}
        user, database = settings.pop("user", ""), settings.pop("dbname", "")
        hosts, ports = settings.pop("host", "").split(","), settings.pop("port", "").split(",")
        if len(set(ports)) == 1:
            ports = ports[:1] * len(hosts)
        if len(ports) != len(hosts):
            raise ConfigError(
                f"the ports {','.join(ports)} do not match the hosts {','.join(hosts)}",
                hint="pass one port, or one for each host",
            )
        servers = [("host", f"{host}:{port}") for host, port in zip(hosts, ports, strict=True)]
        query = urlencode([*servers, *settings.items()])
        return f"{scheme}://{quote(user)}@/{quote(database)}?{query}"

    def asyncpg(self, role: str) -> dict[str, object]:
        """Return the arguments of ``asyncpg.connect`` and ``asyncpg.create_pool``."""
        hosts, attributes = self.of(role)
        for name, lenient in _LIBPQ_SAFEGUARDS.items():
            value = (self.others or {}).get(name)
            if value and value not in lenient:
                warnings.warn(
                    f"asyncpg cannot enforce {name}={value}, and connects without it; "
                    "to keep it, use dsn() with a libpq driver such as psycopg",
                    stacklevel=3,  # the caller of Cluster.asyncpg()
                )
        if addresses := self._hostaddrs_of(role):  # asyncpg has no hostaddr
            hosts = [(address or host, port) for address, (host, port) in zip(addresses, hosts, strict=True)]
        arguments: dict[str, object] = {
            "host": [host for host, _ in hosts],
            "port": [port for _, port in hosts],
            "database": self.database,
            "user": self.user,
            "target_session_attrs": attributes,
        }
        # asyncpg accepts certificate files only in a URL.
        if known := {key: value for key, value in (self.others or {}).items() if key in _ASYNCPG_PARAMETERS}:
            arguments["dsn"] = f"postgresql://?{urlencode(known)}"
        return arguments | ({"passfile": self.passfile} if self.passfile else {})
