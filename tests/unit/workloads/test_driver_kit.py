"""Choosing the set-ups of the driver kit, and finding their toolchains."""

from __future__ import annotations

import pytest

from outlast.errors import ConfigError, UnavailableError
from outlast.plugins.postgres.workloads.drivers.kit import KIT, SETUPS
from outlast.plugins.postgres.workloads.drivers.toolchains import toolchain
from outlast.plugins.postgres.workloads.drivers.workload import chosen_setups
from outlast.workloads import WORKLOADS
from outlast.workloads.base import with_defaults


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


def test_every_program_marks_the_lines_that_the_scorecard_shows() -> None:
    for driver in KIT:
        assert set(driver.snippets()) == {"documented", "hardened"} & set(driver.settings)
