"""Loads a cluster's dataset once, on its initial primary. The standbys receive it by replication."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import Final

import psycopg

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import ClusterError, ConfigError
from outlast._internal.lab.interfaces.base import Cluster, HasServers, Progress
from outlast._internal.lab.interfaces.system import check_dataset_rows
from outlast._internal.postgres.datasets.base import Dataset, RowBatch
from outlast._internal.postgres.datasets.ha_test import HaTestDataset
from outlast._internal.postgres.datasets.healthcare import HealthcareDataset
from outlast._internal.postgres.datasets.shop import ShopDataset
from outlast._internal.postgres.section import DATASET
from outlast._internal.postgres.servers.views import Connection

DATASETS: Final[dict[str, Dataset]] = {
    dataset.name: dataset for dataset in (HealthcareDataset(), ShopDataset(), HaTestDataset())
}
"""All datasets. To add one, create a module in this package, list it here, and add its name to ``section.py``."""

SEED: Final = 1
STATEMENT_TIMEOUT_S: Final = 3600.0
ROWS_MIN: Final = 30


def check_dataset(spec: ClusterSpec) -> None:
    """Raise ConfigError if the system cannot load a dataset, or if the dataset cannot generate the requested rows."""
    name = DATASET.of(spec)
    if name is not None and not spec.traits.has_servers:
        raise ConfigError(f"a dataset requires PostgreSQL, which {spec.system} does not use", key="dataset")
    check_dataset_rows(spec)
    if name is None or spec.dataset_rows == 0:
        return
    if spec.dataset_rows < ROWS_MIN:
        raise ConfigError(f"must be 0 or at least {ROWS_MIN}", key="dataset_rows")
    next(DATASETS[name].generated(ROWS_MIN, SEED))


async def load_dataset(cluster: Cluster, progress: Progress) -> int:
    """Create and fill the dataset's tables on the initial primary, and return the number of rows.

    The load is a single transaction as the application's role. The spec's ``sample_rows`` and ``dataset_rows``
    determine the contents. It takes about 0.1 s without generated rows, and under a minute for a million.
    Raises ClusterError with the server's message.
    """
    spec = cluster.spec
    if (name := DATASET.of(spec)) is None:
        return 0
    assert isinstance(cluster, HasServers)
    dataset = DATASETS[name]
    start = now_ns()
    progress(f"loading the dataset {dataset.name}")
    try:
        connection = await cluster.connect(
            spec.primary().name, database=spec.database, user=spec.user, timeout_s=STATEMENT_TIMEOUT_S
        )
        try:
            rows = await _load(connection, dataset, spec)
        finally:
            await connection.close()
    except (psycopg.Error, OSError) as error:
        raise ClusterError(f"cannot load the dataset {dataset.name}: {str(error).strip()}") from error
    progress(f"{dataset.name}: loaded {rows:,} rows in {seconds_between(start, now_ns()):.1f} s")
    return rows


async def _load(connection: Connection, dataset: Dataset, spec: ClusterSpec) -> int:
    rows = 0
    async with connection.transaction():
        for statement in dataset.schema:
            await connection.execute(statement.encode())
        if spec.sample_rows:
            rows += await _copy(connection, dataset.sample())
        if spec.dataset_rows:
            rows += await _copy(connection, dataset.generated(spec.dataset_rows, SEED))
        for statement in dataset.constraints:
            await connection.execute(statement.encode())
    for table in dataset.tables:
        await connection.execute(f"ANALYZE {table}".encode())
    return rows


async def _copy(connection: Connection, batches: Iterator[RowBatch]) -> int:
    rows = 0
    # The next batch is generated in a thread while the server loads the current one.
    upcoming: asyncio.Future[RowBatch | None] = asyncio.ensure_future(asyncio.to_thread(next, batches, None))
    while (batch := await upcoming) is not None:
        upcoming = asyncio.ensure_future(asyncio.to_thread(next, batches, None))
        # FREEZE is possible because this transaction created the tables. It spares later readers from setting
        # hint bits.
        command = f"COPY {batch.table} ({', '.join(batch.columns)}) FROM STDIN (FREEZE)"
        async with connection.cursor().copy(command.encode()) as copy:
            await copy.write(batch.data)
        rows += batch.rows
    return rows
