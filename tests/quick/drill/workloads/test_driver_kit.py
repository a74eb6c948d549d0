"""Choosing the set-ups of the driver kit, and finding their toolchains."""

from __future__ import annotations

import os
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from outlast._internal.base.config.drill import ClientsSpec, WorkloadSpec
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.base import with_defaults
from outlast._internal.postgres.workloads.drivers import load
from outlast._internal.postgres.workloads.drivers.kit import KIT, SETUPS
from outlast._internal.postgres.workloads.drivers.toolchains import build, toolchain
from outlast._internal.postgres.workloads.drivers.workload import chosen_setups

GO_DRIVERS = [driver for driver in KIT if driver.language == "Go"]


def test_set_ups_are_chosen_by_driver_or_by_name() -> None:
    assert chosen_setups({}) == tuple(SETUPS)
    assert chosen_setups({"only": "pgx,libpq-hardened"}) == (
        "pgx-documented",
        "pgx-hardened",
        "libpq-hardened",
    )
    assert chosen_setups({"only": [], "argv": ["./mine"]}) == ("your-program",)


@pytest.mark.parametrize(
    "given", [{"only": ["pgy"]}, {"only": []}, {"only": 3}, {"argv": "x y"}, {"speed": 1}]
)
def test_bad_settings_are_refused(given: dict[str, object]) -> None:
    with pytest.raises(ConfigError, match=r"workload\.drivers\."):
        with_defaults(WORKLOADS["drivers"], given)


def test_a_missing_toolchain_says_how_to_install_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/nowhere")
    for driver in (driver for driver in KIT if driver.language != "Python"):
        with pytest.raises(UnavailableError, match=rf"is not installed \({driver.install}\)"):
            toolchain(driver)


@pytest.fixture
def go_stub(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Install a go command that counts its builds in the build cache, and writes the count as the program."""
    stub = tmp_path / "go"
    stub.write_text(
        "#!/bin/sh\n"
        'if [ "$1" = env ]; then echo go1.26.0; exit; fi\n'
        'mkdir -p "$GOCACHE" && echo >>"$GOCACHE/builds" && wc -l <"$GOCACHE/builds" >orders\n'
    )
    stub.chmod(0o755)
    for driver in GO_DRIVERS:
        (tmp_path / "src" / driver.libraries[0]).mkdir(parents=True)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setenv("GOPATH", str(tmp_path))
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "cache"))
    return stub


@pytest.mark.usefixtures("go_stub")
def test_go_programs_share_a_build_cache() -> None:
    directories = [build(driver)[1] for driver in GO_DRIVERS]
    assert [int((directory / "orders").read_text()) for directory in directories] == [1, 2]


def test_a_go_program_is_built_again_after_go_is_upgraded(go_stub: Path) -> None:
    _, before = build(GO_DRIVERS[0])
    go_stub.write_text(go_stub.read_text().replace("go1.26.0", "go1.27.0"))
    tools, after = build(GO_DRIVERS[0])
    assert after != before
    assert tools.version.endswith("go1.27.0")


def test_every_program_marks_the_lines_that_the_scorecard_shows() -> None:
    for driver in KIT:
        assert set(driver.snippets()) == {"documented", "hardened"} & set(driver.settings)


def test_the_number_of_clients_is_never_reduced_silently(caplog: pytest.LogCaptureFixture) -> None:
    many = ClientsSpec(follow=12)
    assert load._clients(WorkloadSpec(name="drivers", clients=many), setups=2) == 12
    with pytest.raises(ConfigError, match="at most 4"):
        load._clients(WorkloadSpec(name="drivers", clients=many), setups=len(SETUPS))
    assert load._clients(WorkloadSpec(name="drivers"), setups=len(SETUPS)) == 4
    assert "4 clients instead of 8" in caplog.text


async def test_a_configuration_that_is_named_in_full_is_never_skipped(tmp_path, monkeypatch) -> None:
    async def build_for(driver, _host):
        if driver.name == "pgx":
            raise UnavailableError("go is not installed")
        return Mock(run=()), tmp_path / "built"

    async def configs(only):
        spec = WorkloadSpec(name="drivers", params={"only": only})
        return await load.driver_configs(Mock(), spec, Mock(), Mock(folder=tmp_path))

    (tmp_path / "built").mkdir()
    monkeypatch.setattr(load, "build_for", build_for)
    monkeypatch.setattr(load, "_bare_dsn", AsyncMock())
    monkeypatch.setattr(load, "replace", Mock())
    assert len(await configs("pgx,libpq-hardened")) == 1
    with pytest.raises(UnavailableError, match="pgx-hardened cannot run: go is not installed"):
        await configs("pgx-hardened,libpq-hardened")
