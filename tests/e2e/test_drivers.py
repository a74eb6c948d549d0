"""The driver kit on real clusters: the published kinds of trouble appear, and the hardened settings cure them."""

from __future__ import annotations

from pathlib import Path

import pytest
from program import outlast
from skips import needs, require

from outlast.errors import UnavailableError
from outlast.plugins.postgres.workloads.drivers.kit import KIT, SETUPS
from outlast.plugins.postgres.workloads.drivers.toolchains import toolchain

pytestmark = pytest.mark.lab


@pytest.fixture(autouse=True)
def toolchains() -> None:
    try:
        for driver in KIT:
            toolchain(driver)
    except UnavailableError as error:
        require(error.message)


def test_programs_in_four_languages_store_their_orders(tmp_path: Path) -> None:
    """Go takes long to compile, and is left to the next test."""
    only = sorted(f"{name}-hardened" for name in ("pgjdbc", "node-pg", "asyncpg", "libpq"))
    drill = tmp_path / "drill.yaml"
    drill.write_text(f"workload: {{drivers: {{clients: 1, only: {only}}}}}\nduration: 1s\n")
    done = outlast("drill", str(drill), "--system", "streaming", "--json", timeout_s=280)
    checks = {check["name"]: check for check in done.json["checks"]}
    assert checks["exactly_once"]["summary"].startswith("4 of 4 driver configurations stored"), done.out


@pytest.mark.slow
@pytest.mark.timeout(1500)
@needs("haproxy", "pgbouncer")
def test_the_scorecard_shows_each_trouble_and_its_remedy(tmp_path: Path) -> None:
    page = tmp_path / "scorecard.html"
    done = outlast("suite", "drivers", "--json", "--html", str(page), timeout_s=1400)
    cells = {(cell["setup"], cell["fault"]): cell for cell in done.json["scorecard"]}
    assert len(cells) == len(SETUPS) * 6
    for setup in ("pgjdbc-one-host", "node-pg-documented"):
        assert "stayed on a read-only node" in cells[setup, "switchover"]["troubles"]
    assert cells["pgjdbc-blind-retry", "unknown-commit"]["doubled"] > 0
    assert cells["go-pq-documented", "unknown-commit"]["unasked"] > 0
    assert cells["libpq-documented", "power-off"]["hung"] > 0
    assert [key for key, cell in cells.items() if key[0].endswith("hardened") and cell["troubles"]] == []
    assert all(words in page.read_text() for words in (*SETUPS, "tcp_user_timeout", "25006"))
    assert done.code == 0
