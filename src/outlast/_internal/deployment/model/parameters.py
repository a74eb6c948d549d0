"""The effective values of a PostgreSQL server's parameters."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from outlast._internal.deployment.formats.conf_units import as_boolean, as_number, as_seconds
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.model.nodes import DatabaseNode
from outlast._internal.deployment.model.parameter_types import parameter_types

STANDBY_LIMITS: Final = (
    "max_connections",
    "max_worker_processes",
    "max_wal_senders",
    "max_prepared_transactions",
    "max_locks_per_transaction",
)
"""The parameters that must be at least as high on a standby as on its primary."""
LIMIT_ORDER: Final = "the primary first if the value falls, and the standbys first if it rises"
"""The order of restarts for one of ``STANDBY_LIMITS``, for advice that does not know the running value."""
_DEFAULTS: Final = {
    "archive_mode": "off",
    "checkpoint_timeout": "5min",
    "fsync": "on",
    "full_page_writes": "on",
    "hot_standby": "on",
    "listen_addresses": "localhost",
    "max_connections": "100",
    "max_locks_per_transaction": "64",
    "max_prepared_transactions": "0",
    "max_replication_slots": "10",
    "max_slot_wal_keep_size": "-1",
    "max_standby_streaming_delay": "30s",
    "max_wal_senders": "10",
    "max_worker_processes": "8",
    "ssl": "off",
    "synchronous_commit": "on",
    "wal_level": "replica",
    "wal_log_hints": "off",
    "wal_receiver_timeout": "60s",
    "wal_retrieve_retry_interval": "5s",
    "wal_sender_timeout": "60s",
}
"""PostgreSQL's defaults from version 10 on, for some of its parameters."""


@dataclass(frozen=True, slots=True)
class ServerParameters:
    """The parameters of one server, or of a file whose server is not known.

    The accessors fall back to ``_DEFAULTS``. Those that convert a value to a boolean or a number
    return None if the value does not parse. They do not check the parameter's limits.

    Attributes:
        has_patroni: Whether Patroni manages the server. Patroni overrides values that would break replication.
        manager_sets_sync: Whether the manager writes synchronous_standby_names.
    """

    settings: FileSettings
    version: int | None = None
    has_patroni: bool = False
    manager_sets_sync: bool = False

    @classmethod
    def of(cls, node: DatabaseNode) -> ServerParameters:
        """Return a node's parameters."""
        return cls(node.parameters, node.version, node.manager == "patroni", node.manager_sets_sync)

    def __getitem__(self, name: str) -> FileSetting:
        return self.settings[name]

    def string(self, name: str) -> str:
        """Return a value as text."""
        value = self[name].value
        return _DEFAULTS.get(name, "") if value is None else str(value).strip()

    def boolean(self, name: str) -> bool | None:
        """Return a parameter's value as a boolean, or None if it is not a valid one."""
        return as_boolean(self.string(name))

    def choice(self, name: str) -> str:
        """Return an enum's value in lower case. Booleans such as ``yes`` and ``0`` become ``on`` and ``off``."""
        return {True: "on", False: "off", None: self.string(name).lower()}[self.boolean(name)]

    def number(self, name: str) -> float | None:
        """Return a numeric parameter in the unit that PostgreSQL defines for it, such as milliseconds or megabytes."""
        return as_number(self.string(name), _unit_of(name))

    def seconds(self, name: str) -> float | None:
        """Return a duration in seconds. The result is negative for -1, which usually means no limit."""
        return as_seconds(self.string(name), _unit_of(name))

    def is_older_than(self, version: int) -> bool:
        """Return whether the server is known to be older than a major version. All 9.x versions count as 9."""
        return self.version is not None and self.version < version

    @property
    def archives(self) -> bool:
        """Whether the server archives WAL."""
        return self.choice("archive_mode") in ("on", "always")

    @property
    def decodes(self) -> bool:
        """Whether the server can have logical slots."""
        return self.choice("wal_level") == "logical"

    @property
    def is_synchronous(self) -> bool:
        """Whether synchronous replication is configured."""
        return self.manager_sets_sync or bool(self.string("synchronous_standby_names"))


def _unit_of(name: str) -> str:
    return parameter_types()[name][-1].unit
