"""Data that the importers record from the user's configuration files, so that the files can be compared later."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Literal

from pydantic import JsonValue

from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import At

LoginOrigin = Literal["peer", "own address", "loopback", "socket"]


@dataclass(frozen=True, slots=True)
class FileCopy:
    """The settings in one node's copy of a configuration file, by key."""

    at: At
    values: dict[Path, tuple[JsonValue, At]] = field(default_factory=dict, repr=False)


@dataclass(frozen=True, slots=True)
class HbaRules:
    """All pg_hba rules of a server, in order. ``node`` is the server's name, or None if it is unknown."""

    at: At
    lines: Sequence[tuple[At, str]]
    node: str | None = None


@dataclass(frozen=True, slots=True)
class NeededLogin:
    """A database connection that the cluster itself needs, such as a standby's, and that pg_hba.conf must allow.

    Attributes:
        purpose: What the connection is for, such as "replication".
        user: The role that logs in, or None if none of the user's files names it.
        node: The only server that must accept the connection, or None if every server must.
        has_password: False if the role is known to have no password in the user's files.
    """

    purpose: str
    database: str
    user: str | None
    origin: LoginOrigin = "peer"
    node: str | None = None
    has_password: bool = True
