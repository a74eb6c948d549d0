"""The ``ha-test`` dataset: a table for test writes. Each row names the node that accepted it."""

from __future__ import annotations

from collections.abc import Iterator

from outlast._internal.base.errors import ConfigError
from outlast._internal.postgres.datasets.base import RowBatch


class HaTestDataset:
    """The ``ha-test`` dataset, which is one empty table."""

    name = "ha-test"
    tables: tuple[str, ...] = ("ha_test_transactions",)
    schema: tuple[str, ...] = (
        "CREATE TABLE ha_test_transactions (id serial PRIMARY KEY, transaction_id varchar(100) UNIQUE, "
        "data text, created_at timestamp DEFAULT now(), "
        "node_name varchar(100) DEFAULT current_setting('outlast.node', true))",
    )
    constraints: tuple[str, ...] = ()

    def sample(self) -> Iterator[RowBatch]:
        """Yield nothing. The table must start empty, because tests count the rows that they write."""
        yield from ()

    def generated(self, rows: int, seed: int) -> Iterator[RowBatch]:
        """Raise ConfigError. The table must start empty, because tests count the rows that they write."""
        raise ConfigError(
            "the ha-test dataset cannot generate rows",
            key="dataset_rows",
            hint="use --set dataset=healthcare to generate rows",
        )
