"""The records that importers keep for the checks that compare files with each other."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Literal

from pydantic import JsonValue

from outlast.config.formats.base import Path
from outlast.config.importers.base import At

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
    """A connection that the cluster's own programs make.

    Attributes:
        purpose: For example "replication".
        user: None if no file names the role.
        node: The only server that must accept it, or None for all.
        has_password: False if the file that names the role gives it no password.
    """

    purpose: str
    database: str
    user: str | None
    origin: LoginOrigin = "peer"
    node: str | None = None
    has_password: bool = True
