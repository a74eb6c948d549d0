"""Disk speed limits: invalid values, the expected latency, and the size of the probe."""

from __future__ import annotations

import pytest

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.base import with_defaults
from outlast._internal.drill.faults.disk.disk_slow import (
    PAGE_BYTES,
    PROBE_BYTES_MAX,
    DiskSlow,
    checked,
    expected_ms,
    probe_bytes,
    wanted,
)
from outlast._internal.lab.hosts.base import DiskPace


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ({"write_iops": 0}, "all 0"),
        ({"write_iops": -1}, "at least 0"),
        ({"write_iops": 0.5}, "an integer"),
        ({"write_iops": "many"}, "at least 0"),
        ({"write_iops": True}, "at least 0"),
        ({"write_iops": float("inf")}, "at least 0"),
        ({"write_bps": 100}, "4096"),
        ({"read_bps": 1e300}, "an integer"),
        ({"iops": 3}, "no parameter iops"),
    ],
)
def test_an_invalid_disk_speed_is_rejected(given: dict[str, JSON], words: str) -> None:
    with pytest.raises(ConfigError) as caught:
        checked(with_defaults(DiskSlow(), given))
    assert words in f"{caught.value.message} {caught.value.hint}"


def test_the_defaults_throttle_only_writes() -> None:
    pace = checked(with_defaults(DiskSlow(), {}))
    assert pace == DiskPace(write_iops=20)
    assert wanted(pace) == ["write"]
    assert expected_ms(pace, "write") == 50
    assert expected_ms(pace, "read") == 0


def test_the_probe_is_sized_to_take_an_eighth_of_a_second() -> None:
    assert probe_bytes(DiskPace(write_bps=1024 * 1024), "write") == 128 * 1024
    assert expected_ms(DiskPace(write_bps=1024 * 1024), "write") == 125
    assert probe_bytes(DiskPace(write_bps=4096), "write") == PAGE_BYTES
    assert probe_bytes(DiskPace(read_bps=2**31), "read") == PROBE_BYTES_MAX


def test_the_slower_of_two_limits_counts() -> None:
    pace = DiskPace(read_iops=2, read_bps=1024 * 1024)
    assert expected_ms(pace, "read") == 500
