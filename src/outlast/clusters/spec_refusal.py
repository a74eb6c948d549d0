"""Why a cluster's settings cannot take effect. ``validate``, ``import`` and bring-up all ask here."""

from __future__ import annotations

from typing import Final

from outlast.clusters.system_registry import system
from outlast.config import ClusterSpec
from outlast.plugins.postgres.backups.backup_options import refused_backup
from outlast.routes.registry import refused as refused_routes

_MANAGER_SECTIONS: Final = ("patroni", "pg_auto_failover", "repmgr", "pgpool")
"""Sections of a cluster file that only the system of the same name reads."""


def spec_refusal(spec: ClusterSpec) -> str | None:
    """Return why a cluster cannot be run as it is described, or None. Needs no lab."""
    return (
        ignored_section(spec)
        or system(spec.system).illegal(spec)
        or refused_routes(spec)
        or refused_backup(spec)
    )


def ignored_section(spec: ClusterSpec) -> str | None:
    """Return which setting belongs to a manager that the cluster does not run, or None."""
    for section in _MANAGER_SECTIONS:
        if section != spec.system and (settings := getattr(spec, section)):
            return (
                f"{section}.{next(iter(settings))} would have no effect, because this cluster runs {spec.system}; "
                f"remove the section {section}, or use that system"
            )
    return None
