"""Exports pgpool.conf for use on your own machines."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.clusters.export_coverage import PRIORITIES, ROLES, TAGS, Coverage
from outlast._internal.monitoring.compose_export.parts import script
from outlast._internal.systems.pgpool import settings
from outlast._internal.systems.pgpool.releases import Release, release_of, renamed
from outlast._internal.systems.pgpool.section import PGPOOL

_COMMANDS: Final = ("failover_command", "follow_primary_command")
FAILOVER_SCRIPT: Final = "failover.sh"
_CONFIG_FOLDER: Final = "/etc/pgpool2"


def config_files(spec: ClusterSpec) -> dict[str, str]:
    """Return pgpool.conf, or no files if the cluster has no Pgpool-II.

    A failover script is included if any node has a priority or is read-only.
    """
    if not settings.balancers(spec):
        return {}
    if any(node.priority is not None or node.role == "read-only" for node in spec.nodes):
        note = (
            f"# {FAILOVER_SCRIPT} promotes the standby with the highest priority. It connects to the nodes by name "
            "as the postgres user."
        )
        conf = pgpool_conf(spec, {"failover_command": failover_command(spec, _CONFIG_FOLDER)})
        return {"pgpool.conf": f"{note}\n{conf}", FAILOVER_SCRIPT: script(FAILOVER_SCRIPT, __package__)}
    note = f"# The lab's {' and '.join(_COMMANDS)} work only inside a lab. Add your own here."
    return {"pgpool.conf": f"{note}\n{pgpool_conf(spec, {})}"}


def config_coverage(spec: ClusterSpec) -> Coverage:
    """Return which settings ``config_files`` exports."""
    if not settings.balancers(spec):
        return Coverage()
    gaps = {
        f"pgpool.{name}": "this setting applies only to labs"
        for name in (*_COMMANDS, settings.REST_AUTH)
        if name in PGPOOL.of(spec)
    }
    only_numbers = all(node.tags.keys() <= {"node_id"} for node in spec.nodes)
    # pgpool.conf does not name the primary, so the roles count as exported only if the first node is the primary.
    roles = [ROLES] if spec.primary() == spec.nodes[0] else []
    return Coverage((*roles, PRIORITIES, "profile", "pgpool", *([TAGS] if only_numbers else [])), gaps)


def failover_command(spec: ClusterSpec, folder: str) -> str:
    """Return the command that runs the failover script in ``folder``, with each node's priority as an argument."""
    return f"sh {folder}/{FAILOVER_SCRIPT} %d %P {' '.join(map(_ranked, spec.nodes))}"


def _ranked(node: NodeSpec) -> str:
    """Return a node as an argument of the script, ``NAME=PRIORITY``. Priority 0 is never promoted."""
    priority = 1 if node.priority is None else node.priority
    return f"{node.name}={0 if node.role == 'read-only' else priority}"


def pgpool_conf(spec: ClusterSpec, own: Mapping[str, str], release: Release | None = None) -> str:
    """Return pgpool.conf without the commands that work only in a lab.

    Args:
        own: Settings that override all others.
        release: The Pgpool-II release that will read the file. The default is the cluster's.

    Raises:
        UnavailableError: The cluster uses the watchdog or ``pgpool.primary_lease``. Both rely on helper programs
            that Outlast runs only in a lab.
    """
    if settings.uses_watchdog(spec):
        raise UnavailableError(
            "cannot export the Pgpool-II watchdog: its commands work only inside a lab",
            hint="export a cluster with a single Pgpool-II instance, such as the pgpool preset",
        )
    if PGPOOL.of(spec).get(settings.LEASE):
        raise UnavailableError(
            f"cannot export pgpool.{settings.LEASE}: the lease works only inside a lab",
            hint=f"add --set pgpool.{settings.LEASE}=0",
        )
    given = {name: value for name, value in settings.own_parameters(spec).items() if name not in _COMMANDS}
    defaults = renamed(settings.parameters(spec), release or release_of(spec))
    return settings.conf_text({**defaults, **given, **own})
