"""Drops the workload's schema and role from an attached cluster if Outlast dies before it can do so.

The janitor, a detached cleanup process (see ``janitor.py``), runs this module with the lab's name as its argument.
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
from collections.abc import AsyncIterator
from typing import Final

from outlast._internal.base.errors import OutlastError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.clusters import lookup
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.session import SCHEMA_NOTE, remove_schema, reserved
from outlast._internal.places.attached.spec import LOAD_NAME
from outlast._internal.places.kubernetes import janitor

PRIMARY_WAIT_S: Final = 60.0
"""How long one attempt to drop the schema waits for a primary. Failed attempts are retried, to outlast a failover."""
ATTEMPT_S: Final = 180.0


@contextlib.asynccontextmanager
async def schema_guarded(cluster: AttachedServers) -> AsyncIterator[None]:
    """Arrange for the janitor (the detached cleanup process) to drop the schema if this process fails to.

    The janitor acts if this process dies inside the ``with`` block. If the schema still exists when the block ends,
    the janitor drops it when this process exits.
    """
    undo = janitor.register(
        f"drop the schema {LOAD_NAME} of {cluster.lab.name}",
        [sys.executable, "-P", "-m", "outlast._internal.places.kubernetes.schema_janitor", cluster.lab.name],
        timeout_s=scaled(ATTEMPT_S),
    )
    try:
        yield
    finally:
        if not (cluster.lab.folder / SCHEMA_NOTE).exists():
            undo.dismiss()


async def _drop_schema(lab: str) -> None:
    """Drop the workload's schema, if it still exists.

    Raises UnavailableError if another command is using the lab. That command drops the schema when it ends.
    """

    folder = lookup.lab_folder(lab)
    if not (folder / SCHEMA_NOTE).exists():
        return
    cluster = lookup.attach(lab, lookup.LOOK)
    assert isinstance(cluster, AttachedServers)
    async with reserved(cluster, cleaning=True):
        if (folder / SCHEMA_NOTE).exists():
            await remove_schema(cluster, PRIMARY_WAIT_S)


if __name__ == "__main__":
    try:
        asyncio.run(_drop_schema(sys.argv[1]))
    except OutlastError as error:
        sys.exit(error.message)
