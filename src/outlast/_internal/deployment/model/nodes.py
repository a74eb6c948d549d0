"""The model of a PostgreSQL server that is common to all cluster managers."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.formats.unknown import skipping_unknown


@dataclass(eq=False, slots=True, kw_only=True)
class DatabaseNode:
    """A PostgreSQL server, as its manager's file describes it. A host or port that is not known is empty.

    Attributes:
        name: In a review, this is an ``UnknownValue`` if the files do not determine it.
        manager: ``patroni``, ``pg_auto_failover``, ``repmgr`` or ``pgpool``.
        version: PostgreSQL's major version; see ``servers.major_version``.
        port_setting: The setting that tells the manager on which port to reach the server. None if the manager also
            sets the port on which the server listens, so that the two cannot disagree.
        manager_sets_sync: Whether the manager writes synchronous_standby_names.
        hba: The server's pg_hba lines, if they are known.
        logins: The (database, user) of each connection that the node makes to the primary, by purpose, such as
            ``replication``.
    """

    name: str
    host: str
    port: int | None
    parameters: FileSettings
    hba: Sequence[FileSetting]
    logins: Mapping[str, tuple[str, str]]
    manager: str = ""
    version: int | None = None
    port_setting: FileSetting | None = None
    manager_sets_sync: bool = False
    may_lead: bool = True
    api_port: int | None = None
    api_has_tls: bool = False

    @property
    def label(self) -> str:
        """What a message calls the node, even if its name is not known."""
        with skipping_unknown:
            return str(self.name)
        return self.host or "a node"

    def is_named(self, name: str) -> bool:
        """Return whether the node certainly has this name."""
        return isinstance(self.name, str) and self.name == name
