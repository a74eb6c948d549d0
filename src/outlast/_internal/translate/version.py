"""Finds which installed PostgreSQL version can run the cluster manager of an imported configuration."""

from __future__ import annotations

import contextlib

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.postgres.system import PostgresSystem
from outlast._internal.translate.draft import Draft


def managers_major(draft: Draft) -> int | None:
    """Return the major version of the installed PostgreSQL that has the cluster manager's extension.

    ``draft`` is the cluster being imported. Some managers, such as repmgr, need their own PostgreSQL extension.

    The result is None if no installation has it, or if the manager needs no extension.
    """
    manager = system(draft.system)
    if isinstance(manager, PostgresSystem) and manager.needs_extension:
        with contextlib.suppress(UnavailableError):
            return manager.postgres(ClusterSpec(system=draft.system)).major
    return None
