"""pgpool.conf for the user's own machines."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast.config.cluster import ClusterSpec
from outlast.errors import UnavailableError
from outlast.plugins.pgpool import settings
from outlast.plugins.pgpool.releases import Release, release_of, renamed
from outlast.plugins.pgpool.section import PGPOOL

_COMMANDS: Final = ("failover_command", "follow_primary_command")


def config_files(spec: ClusterSpec) -> dict[str, str]:
    """Return pgpool.conf; nothing for a cluster without a Pgpool-II."""
    note = f"# A lab's own {' and '.join(_COMMANDS)} run inside the lab only: put yours here."
    return {"pgpool.conf": f"{note}\n{pgpool_conf(spec, {})}"} if settings.balancers(spec) else {}


def pgpool_conf(spec: ClusterSpec, own: Mapping[str, str], release: Release | None = None) -> str:
    """Return pgpool.conf without a lab's own commands. own: settings instead of a lab's.

    release: of the Pgpool-II that will read it; the cluster's by default.
    Raises UnavailableError for what needs a lab's agents.
    """
    if settings.uses_watchdog(spec):
        raise UnavailableError(
            "Pgpool-II's watchdog cannot be exported: its commands need a lab's agents",
            hint="export a cluster with one Pgpool-II, such as the preset pgpool",
        )
    if PGPOOL.of(spec).get(settings.LEASE):
        raise UnavailableError(
            f"pgpool.{settings.LEASE} cannot be exported: a lab's agents keep the lease",
            hint=f"--set pgpool.{settings.LEASE}=0",
        )
    given = {name: value for name, value in settings.own_parameters(spec).items() if name not in _COMMANDS}
    defaults = renamed(settings.parameters(spec), release or release_of(spec))
    return settings.conf_text({**defaults, **given, **own})
