"""The driver kit on real clusters: the published problems appear, and the hardened settings fix them."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest
from program import outlast
from skips import cannot, needs, require

from outlast._internal.base.errors import UnavailableError
from outlast._internal.postgres.workloads.drivers.kit import KIT, SETUPS
from outlast._internal.postgres.workloads.drivers.toolchains import toolchain

pytestmark = pytest.mark.lab

DEBIAN_GO = Path("/usr/lib/go/bin/go")


@pytest.fixture(autouse=True)
def toolchains() -> None:
    try:
        for driver in KIT:
            toolchain(driver)
    except UnavailableError as error:
        require(error.message)


def assert_all_store_their_orders(tmp_path: Path, *drivers: str) -> None:
    """Run a drill without faults. A driver that is left out because it cannot be built fails the assertion."""
    only = sorted(drivers)
    drill = tmp_path / "drill.yaml"
    drill.write_text(f"workload: {{drivers: {{clients: 1, only: {only}}}}}\nduration: 1s\n")
    done = outlast("drill", str(drill), "--system", "streaming", "--json", timeout_s=580)
    checks = {check["name"]: check for check in done.json["checks"]}
    expected = f"{len(only)} of {len(only)} driver configurations stored"
    assert checks["exactly_once"]["summary"].startswith(expected), done.out


def test_programs_in_java_javascript_python_and_c_store_their_orders(tmp_path: Path) -> None:
    assert_all_store_their_orders(
        tmp_path, "pgjdbc-hardened", "node-pg-hardened", "asyncpg-hardened", "libpq-hardened"
    )


@pytest.mark.timeout(600)
@pytest.mark.parametrize("compiler", ["debian", "first-on-path"])
def test_go_programs_build_without_downloads_and_store_their_orders(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, compiler: str
) -> None:
    if compiler == "debian":
        require(None if DEBIAN_GO.exists() else "Debian's Go is not installed (apt install golang-go)")
        monkeypatch.setenv("PATH", str(DEBIAN_GO.parent), prepend=os.pathsep)
        monkeypatch.delenv("GOROOT", raising=False)
    elif Path(str(shutil.which("go"))).resolve() == DEBIAN_GO.resolve():
        cannot("the Go on PATH is Debian's")
    # These settings ask for modules and for another toolchain, and make every download fail.
    monkeypatch.setenv("GO111MODULE", "on")
    monkeypatch.setenv("GOTOOLCHAIN", "go1.21.0")
    monkeypatch.setenv("GOPROXY", "off")
    assert_all_store_their_orders(tmp_path, "pgx-hardened", "go-pq-documented")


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
