"""Outlast uses only the features that a Patroni has, judging by its version or, if unreleased, its source."""

from __future__ import annotations

from pathlib import Path

import pytest
from program import outlast

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.base.errors import UnavailableError
from outlast._internal.systems.patroni.features import QUORUM, RACE_BACKOFF, require
from outlast._internal.systems.patroni.system import SYSTEM
from outlast._internal.systems.patroni.weaknesses import WEAKNESSES


def built(folder: Path, version: str, source: str | None = None, *settings: str) -> ClusterSpec:
    """Return a cluster on a build that prints a version, and has a Python beside it if it has a source."""
    module = folder / "__init__.py"
    programs = {"patroni": f"patroni {version}"}
    if source is not None:
        module.write_text(source)
        programs["python3"] = str(module)
    for name, printed in programs.items():
        (folder / name).write_text(f"#!/bin/sh\necho '{printed}'\n")
        (folder / name).chmod(0o755)
    return load_cluster("patroni", [f"bin.patroni={folder}", *settings])


@pytest.mark.parametrize(
    ("version", "setting", "lack"),
    [
        ("3.0.2", "sync=on", None),
        ("3.0.2", "sync=quorum", "quorum commit, which requires version 4.0 or later"),
        ("3.0.2", "nodes=[a, {priority: 5}]", "failover priorities, which requires version 3.2 or later"),
        ("3.10.0", "nodes=[a, {priority: 5}]", None),
        ("4.0.0", "sync=quorum", None),
        ("4.1.4", "patroni.primary_race_backoff=0", None),
        (
            "4.1.4",
            "patroni.primary_race_backoff=5",
            "primary_race_backoff, which requires version 5.0 or later",
        ),
        ("5.0.0", "patroni.primary_race_backoff=5", None),
    ],
)
def test_a_setting_that_this_patroni_would_ignore_is_refused(
    tmp_path: Path, version: str, setting: str, lack: str | None
) -> None:
    reason = SYSTEM.unavailable_reason(built(tmp_path, version, "", setting))
    assert reason == (lack and f"Patroni {version} does not support {lack}")


@pytest.mark.parametrize(("source", "has"), [("get('primary_race_backoff')", True), (None, False)])
def test_a_main_branch_builds_features_are_detected_from_its_source(
    tmp_path: Path, source: str | None, has: bool
) -> None:
    spec = built(tmp_path, "4.1.4", source, "patroni.primary_race_backoff=5")
    assert (SYSTEM.unavailable_reason(spec) is None) is has


def test_a_build_that_prints_no_version_is_not_taken_for_an_old_one(tmp_path: Path) -> None:
    with pytest.raises(UnavailableError, match="did not print a Patroni version"):
        require(built(tmp_path, "is broken"), QUORUM, RACE_BACKOFF)


def test_patronis_validator_works_in_a_process_that_has_imported_nothing_else_of_patroni() -> None:
    done = outlast("drill", "primary-power-off", "--set", "patroni.maximum_lag_on_failover=much")
    assert done.code == 64 and "maximum_lag_on_failover" in done.err


@pytest.mark.parametrize(("version", "is_expected"), [("4.1.6", True), ("5.0.0", False)])
def test_a_stale_quorum_is_expected_only_before_patroni_5(
    tmp_path: Path, version: str, is_expected: bool
) -> None:
    (weakness,) = (weakness for weakness in WEAKNESSES if weakness.drill == "quorum-stale-standby")
    assert weakness.when(built(tmp_path, version, "", "sync=quorum")) is is_expected
