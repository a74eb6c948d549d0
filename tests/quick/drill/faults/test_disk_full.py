"""Healing a full disk."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import cast
from unittest.mock import AsyncMock

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.drill.faults.base import Injection
from outlast._internal.drill.faults.disk import disk_full
from outlast._internal.lab.interfaces.base import Cluster


@pytest.mark.parametrize("filled", ["data", "wal"])
async def test_healing_syncs_only_the_disk_that_was_filled(
    filled: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(disk_full, "bring_back", AsyncMock())
    wal = SimpleNamespace(is_stopped=False, sync=AsyncMock())
    data = SimpleNamespace(is_stopped=False, sync=AsyncMock(), volume=lambda _name: wal)
    lab = SimpleNamespace(folder=tmp_path, hosts={"pg-node-1": SimpleNamespace(disk=data, folder=tmp_path)})
    cluster = cast(
        Cluster, SimpleNamespace(lab=lab, spec=load_cluster("patroni", ["disks=on", "wal_disks=on"]))
    )
    await disk_full.DiskFull().heal(cluster, Injection("disk_full", ("pg-node-1",), {"disk": filled}))
    assert (data.sync.called, wal.sync.called) == (filled == "data", filled == "wal")
