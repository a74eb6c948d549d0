"""``bench dask-workers``: how many more drills an hour two Dask workers on this machine make than one."""

from __future__ import annotations

import asyncio
import tempfile
import time
from pathlib import Path

from distributed import Client, LocalCluster

from benchmarks.campaign import PLAN
from benchmarks.case import Case
from outlast._internal.experiments.campaigns.campaign import Campaign, Until
from outlast._internal.experiments.campaigns.dask_executor import RESOURCE, DaskExecutor
from outlast._internal.results.history.campaigns import CampaignStore


def cases() -> list[Case]:
    """Return the case; about a minute and a half."""
    one, two = (asyncio.run(_drills_per_hour(workers)) for workers in (1, 2))
    return [Case("two Dask workers", two, "drills/h", one, "one worker")]


async def _drills_per_hour(workers: int) -> float:
    """Give each worker one run."""
    with tempfile.TemporaryDirectory() as folder:
        cluster = LocalCluster(
            n_workers=workers,
            host="127.0.0.1",
            dashboard_address="127.0.0.1:0",
            resources={RESOURCE: 1},
            local_directory=folder,
            asynchronous=True,
        )
        async with cluster, Client(cluster, asynchronous=True) as client:
            store, began = CampaignStore.create(Path(folder), PLAN), time.monotonic()
            await Campaign(
                store, DaskExecutor(client, workers, store.stores), Until(workers), lambda _text: None
            ).run()
            return 3600 * workers / (time.monotonic() - began)
