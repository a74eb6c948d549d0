"""What a plugin's client gets from its worker: the lab's passwords, and an awaited ``close``."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.protocol_client import close_client
from outlast._internal.lab.interfaces import credentials


def test_a_client_reads_each_password_of_its_lab(tmp_path: Path) -> None:
    credentials.choose(tmp_path, {"a:b": "c\\:d e\\"})
    made = credentials.generate(tmp_path, ("default", "a:b"))
    config = WorkerConfig("w", "", "", 1, passfile=str(made.passfile))
    assert {user: config.password(user) for user in made.passwords} == made.passwords
    with pytest.raises(ConfigError, match="no password for the user a"):
        config.password("a")


async def test_an_asynchronous_close_is_awaited_and_its_error_is_dropped() -> None:
    closed = []

    async def close() -> None:
        closed.append(True)
        raise ConnectionResetError

    await close_client(cast(Any, SimpleNamespace(close=close)))
    assert closed == [True]
