"""Tells ``outlast import`` which PostgreSQL versions are installed here, and which settings the programs reject."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from outlast._internal.base.config.importers.importer import ChecksSettings
from outlast._internal.base.config.importers.registry import IMPORTERS
from outlast._internal.base.errors import UnavailableError
from outlast._internal.postgres.builds.install import CONTRIB, PostgresInstall, find, installed
from outlast._internal.postgres.routes import pgbouncer
from outlast._internal.postgres.servers.parameter_check import has_libraries, refusals


class ThisMachine:
    """Validates imported settings with the programs on this machine. A missing program rejects nothing."""

    def major(self, wanted: int | None) -> int | None:
        """Return the installed major version that matches ``wanted`` (None means any), or None if none does."""
        install = _found(wanted)
        return None if install is None else install.major

    def with_libraries(self, libraries: tuple[str, ...]) -> int | None:
        """Return the newest major version that has the most of these libraries, or None if none has any."""
        counts = [
            (sum(has_libraries(install, [name]) for name in libraries), install.major)
            for install in installed()
        ]
        most, major = max(counts, default=(0, 0))
        return major if most else None

    def lacking(self, major: int | None, libraries: tuple[str, ...]) -> tuple[str, ...]:
        """Return those of ``libraries`` that a PostgreSQL version lacks.

        If that version is not installed, Outlast would download it, and the download is assumed to have the contrib
        libraries.
        """
        install = _found(major, libraries)
        here = tuple(name for name in libraries if install is None or not has_libraries(install, [name]))
        if major is None or _found(major) is not None:
            return here
        return min(here, tuple(name for name in libraries if Path(name).name not in CONTRIB), key=len)

    def refused(self, major: int | None, parameters: Mapping[str, str]) -> Mapping[str, str]:
        """Return the error for each parameter that this PostgreSQL version rejects."""
        install = _found(major)
        return {} if install is None else refusals(install, parameters)

    def refused_by_pgpool(self, parameters: Mapping[str, str]) -> Mapping[str, str]:
        """Return the error for each setting that the installed Pgpool-II rejects."""
        importer = IMPORTERS["pgpool"]
        assert isinstance(importer, ChecksSettings)
        return importer.refusals(parameters)

    def refused_by_pgbouncer(self, parameters: Mapping[str, str]) -> Mapping[str, str]:
        """Return the error for each setting that the installed PgBouncer rejects."""
        return pgbouncer.refusals(parameters)


def _found(major: int | None, libraries: tuple[str, ...] = ()) -> PostgresInstall | None:
    try:
        return find(major, libraries=libraries)
    except UnavailableError:
        return None
