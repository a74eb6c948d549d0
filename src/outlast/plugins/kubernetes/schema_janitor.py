"""Makes the janitor drop the workload's schema and role if Outlast dies.

The janitor runs this module with the lab's name as its argument.
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
from collections.abc import AsyncIterator
from typing import Final

from outlast.clusters import lookup
from outlast.errors import OutlastError
from outlast.plugins.attached.cluster import AttachedServers
from outlast.plugins.attached.session import SCHEMA_NOTE, remove_schema, reserved
from outlast.plugins.attached.spec import LOAD_NAME
from outlast.plugins.kubernetes import janitor
from outlast.timeout_scaling import scaled

PRIMARY_WAIT_S: Final = 60.0
"""How long one attempt waits for a primary. The janitor retries for as long as a failover may take."""
ATTEMPT_S: Final = 180.0


@contextlib.asynccontextmanager
async def schema_guarded(cluster: AttachedServers) -> AsyncIterator[None]:
    """Make the janitor drop the schema if this process dies within a with block, or if the schema remains after it."""
    undo = janitor.register(
        f"drop the schema {LOAD_NAME} of {cluster.lab.name}",
        [sys.executable, "-P", "-m", "outlast.plugins.kubernetes.schema_janitor", cluster.lab.name],
        timeout_s=scaled(ATTEMPT_S),
    )
    try:
        yield
    finally:
        if not (cluster.lab.folder / SCHEMA_NOTE).exists():
            undo.dismiss()


async def _drop_schema(lab: str) -> None:
    """Drop the schema, unless another command is using the lab. That command drops it when it ends."""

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
