"""Datasets: the sample rows, reproducible generated rows, and invalid settings."""

from __future__ import annotations

from collections import Counter, defaultdict

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.postgres.datasets.base import RowBatch, batch
from outlast._internal.postgres.datasets.healthcare_columns import COLUMNS
from outlast._internal.postgres.datasets.healthcare_rows import made, row_counts
from outlast._internal.postgres.datasets.load import DATASETS, check_dataset


def counted(batches: list[RowBatch]) -> dict[str, int]:
    counts: Counter[str] = Counter()
    for one in batches:
        assert one.data.count(b"\n") == one.rows
        counts[one.table] += one.rows
    return dict(counts)


def column(batches: list[RowBatch], table: str, name: str) -> list[str]:
    place = COLUMNS[table].index(name)
    lines = b"".join(one.data for one in batches if one.table == table).decode().splitlines()
    return [line.split("\t")[place] for line in lines]


def test_each_dataset_has_the_expected_sample_rows() -> None:
    assert list(counted(list(DATASETS["healthcare"].sample())).values()) == [3, 5, 15, 10, 3, 3, 4]
    assert counted(list(DATASETS["shop"].sample())) == {"users": 3, "orders": 3}
    assert counted(list(DATASETS["ha-test"].sample())) == {}


@pytest.mark.parametrize("rows", [30, 1_000, 45_678])
def test_the_requested_number_of_rows_is_generated(rows: int) -> None:
    counts = counted(list(made(rows, 1)))
    assert counts == row_counts(rows)
    assert sum(counts.values()) == rows and set(counts) == set(COLUMNS)


def test_generated_rows_depend_only_on_the_seed() -> None:
    one, same, other = (b"".join(one.data for one in made(2_000, seed)) for seed in (1, 1, 2))
    assert one == same != other


def test_generated_rows_have_valid_foreign_keys_and_unique_primary_keys() -> None:
    batches = list(made(50_000, 3))
    patients = column(batches, "patients", "patient_id")
    providers = set(column(batches, "healthcare_providers", "provider_id"))
    facilities = set(column(batches, "medical_facilities", "facility_id"))
    assert set(column(batches, "healthcare_providers", "facility_id")) <= facilities
    seen: dict[str, int] = defaultdict(int)
    for table in ("appointments", "medical_records", "prescriptions", "lab_results"):
        assert set(column(batches, table, "patient_id")) <= set(patients)
        assert set(column(batches, table, "provider_id")) <= providers
        seen[table] = len(set(column(batches, table, COLUMNS[table][0])))
    assert dict(seen) == {table: count for table, count in row_counts(50_000).items() if table in seen}
    assert len(set(patients)) == len(patients)
    names = Counter(name[0] for name in column(batches, "patients", "last_name"))
    assert 0.05 < names["S"] / len(patients) < 0.2  # what LIKE 'S%' finds


def test_special_characters_are_escaped_for_copy() -> None:
    assert batch("t", ("a", "b"), [("x\ty\\\n", None)]).data == b"x\\ty\\\\\\n\t\\N\n"


@pytest.mark.parametrize(
    ("preset", "settings", "words"),
    [
        ("patroni", ["dataset=shop", "dataset_rows=100"], "cannot generate additional rows"),
        ("patroni", ["dataset_rows=100"], "requires a dataset"),
        ("patroni", ["dataset=healthcare", "dataset_rows=3"], "30"),
        ("etcd", ["dataset=healthcare"], "requires PostgreSQL"),
    ],
)
def test_an_unsupported_dataset_setting_is_rejected(preset: str, settings: list[str], words: str) -> None:
    with pytest.raises(ConfigError, match=words):
        check_dataset(load_cluster(preset, settings))


@pytest.mark.parametrize("text", ["dataset_rows=-1", "dataset_rows=1000000000", "dataset=zoo"])
def test_an_unknown_dataset_or_invalid_row_count_is_rejected(text: str) -> None:
    with pytest.raises(ConfigError):
        load_cluster("patroni", [text])
