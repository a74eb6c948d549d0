"""The installed Pgpool-II checks stated settings before a lab starts."""

from __future__ import annotations

import pytest
from skips import require

from outlast._internal.base.config import load_cluster
from outlast._internal.lab.interfaces.programs import missing
from outlast._internal.systems.pgpool.system import TOOLS, PgpoolSystem


@pytest.fixture(autouse=True)
def _tools(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "outlast._internal.systems.pgpool.pcp.program", lambda name, _image: f"/usr/sbin/{name}"
    )


def test_a_setting_that_pgpool_refuses_is_refused_before_there_is_a_lab() -> None:
    require(missing(*TOOLS))
    for setting, words in (
        ("nosuch=1", "unknown Pgpool-II setting"),
        ("num_init_children=-4", "outside the valid range"),
    ):
        assert words in str(PgpoolSystem().unavailable_reason(load_cluster("pgpool", [f"pgpool.{setting}"])))
    known = load_cluster(
        "pgpool", ["pgpool.health_check_period0=3", "pgpool.statement_level_load_balance=on"]
    )
    assert PgpoolSystem().unavailable_reason(known) is None
