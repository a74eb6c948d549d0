"""Tests whether the user's files can be imported, so that a hint suggests importing them only if that works."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from outlast._internal.base.config.imported import require_own_manager
from outlast._internal.base.errors import OutlastError
from outlast._internal.lab.clusters.spec_refusal import spec_refusal
from outlast._internal.translate.cluster_file import require_known_manager
from outlast._internal.translate.importing import import_files


class _WellEquippedMachine:
    """A stub machine that has every version and accepts every setting, so that a trial import runs no program."""

    def major(self, wanted: int | None) -> int | None:
        return wanted

    def with_libraries(self, libraries: tuple[str, ...]) -> int | None:
        return None

    def lacking(self, major: int | None, libraries: tuple[str, ...]) -> tuple[str, ...]:
        return ()

    def refused(self, major: int | None, parameters: Mapping[str, str]) -> Mapping[str, str]:
        return {}

    def refused_by_pgpool(self, parameters: Mapping[str, str]) -> Mapping[str, str]:
        return {}

    def refused_by_pgbouncer(self, parameters: Mapping[str, str]) -> Mapping[str, str]:
        return {}


def can_translate(files: Sequence[str]) -> bool:
    """Return whether ``files`` can be imported as a cluster that ``outlast assess`` accepts."""
    try:
        imported = import_files(files, _WellEquippedMachine())
        require_known_manager(imported, files)
        require_own_manager(imported.spec)
    except OutlastError:
        return False
    return not spec_refusal(imported.spec)
