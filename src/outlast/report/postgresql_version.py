"""Which PostgreSQL a run tested, and whether that is the one that its cluster file stands for."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from outlast.history.history import JSON

RAN: Final = "PostgreSQL"
UPGRADED_FROM: Final = "PostgreSQL before the upgrade"
"""Keys of a run's versions."""


@dataclass(frozen=True, slots=True)
class PostgresqlVersion:
    """The versions of one run; each is None where it is unknown or does not apply.

    Attributes:
        ran: The version that ran at the end, such as ``17.10``.
        wanted: The cluster's production_version, else its version.
        upgraded_from: The version at the start of a drill that upgraded the cluster.
    """

    ran: str | None = None
    wanted: str | None = None
    upgraded_from: str | None = None

    @classmethod
    def of(cls, versions: Mapping[str, str], cluster: Mapping[str, JSON]) -> PostgresqlVersion:
        """Return it from the versions and the cluster document that a run stores."""
        upgraded_from = _number(versions.get(UPGRADED_FROM))
        wanted = cluster.get("production_version") or (None if upgraded_from else cluster.get("version"))
        return cls(_number(versions.get(RAN)), None if wanted is None else str(wanted), upgraded_from)

    @property
    def label(self) -> str | None:
        """``PostgreSQL 17.10``, or None."""
        if self.ran is None:
            return None
        return f"PostgreSQL {f'{self.upgraded_from} upgraded to ' if self.upgraded_from else ''}{self.ran}"

    @property
    def warning(self) -> str | None:
        """The sentence that a verdict carries when another version ran than the wanted one, or None."""
        if self.ran is None or self.wanted is None:
            return None
        wanted = self.wanted.split(".")
        tested = [re.split(r"\D", version) for version in (self.ran, self.upgraded_from) if version]
        if any(parts[: len(wanted)] == wanted for parts in tested):
            return None
        kind = "minor" if any(parts[0] == wanted[0] for parts in tested) else "major"
        return f"Different {kind} version: this ran on {self.label}, but your cluster has {self.wanted}."

    def to_document(self) -> dict[str, JSON]:
        """Return the fields that it adds to a verdict."""
        return {"postgresql_version": self.ran, "version_warning": self.warning}


def version_lines(runs: Iterable[tuple[JSON, JSON]]) -> tuple[str, ...]:
    """Return what a verdict on several runs says of PostgreSQL, from the version and the warning of each."""
    pairs = list(runs)
    versions = dict.fromkeys(str(version) for version, _ in pairs if version)
    warnings = dict.fromkeys(str(warning) for _, warning in pairs if warning)
    return (*warnings, f"Ran on PostgreSQL {', '.join(versions)}.") if versions else ()


def _number(reported: str | None) -> str | None:
    """Return ``15.8`` of a server_version such as ``15.8 (Debian 15.8-0+deb12u1)``."""
    match = re.match(r"\d\S*", reported or "")
    return match[0] if match else None
