"""Reads which base backup a node's data directory started from."""

from __future__ import annotations

from shlex import quote

from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.places.as_written.running.scripts import try_script


async def base_copy_of(cluster: StackCluster, node: str) -> dict[str, str]:
    """Return the fields of the backup's label, such as ``LABEL`` and ``START TIME``, or {} if there is none.

    A server that starts from a base backup keeps its ``backup_label`` as ``backup_label.old``.
    """
    path = f"{cluster.facts['hosts'][node]['data']}/backup_label.old"
    done = await try_script(cluster.lab, node, f"cat {quote(path)}")
    return dict(line.split(": ", 1) for line in done.stdout.splitlines() if ": " in line)
