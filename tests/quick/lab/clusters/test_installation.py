"""``doctor`` names what Holdfast has left, without advice that deletes it, and the parts not installed."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from outlast._internal.base import extras
from outlast._internal.lab.clusters.diagnosis import CheckState
from outlast._internal.lab.clusters.installation import former_folders, optional_parts
from outlast._internal.lab.clusters.machine_checks import CHECKS


def test_old_folders_are_named_with_a_command_that_lists_their_runs(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "a state"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    assert former_folders in CHECKS
    assert former_folders() == []
    run = tmp_path / "a state/holdfast/runs/old-run"
    run.mkdir(parents=True)
    (tmp_path / "cache/holdfast").mkdir(parents=True)
    state, cache = former_folders()
    assert (state.check, state.state) == ("former state folder", CheckState.NOTE)
    assert (cache.check, cache.state, cache.remedy) == ("former cache folder", CheckState.NOTE, None)
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    listed = subprocess.check_output(["sh", "-c", f"{state.remedy} --json"], env=os.environ | {"PATH": path})
    assert [row["name"] for row in json.loads(listed)["runs"]] == ["old-run"]
    assert run.is_dir()


def test_a_folder_that_is_in_use_is_not_called_former(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "cache/holdfast"))
    monkeypatch.setenv("HOLDFAST_STATE", os.environ["OUTLAST_STATE"])
    for folder in ("state", "cache/holdfast"):
        (tmp_path / folder).mkdir(parents=True)
    assert former_folders() == []


def test_a_part_that_is_not_installed_is_named_with_the_command_that_installs_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert optional_parts in CHECKS
    monkeypatch.setitem(extras.EXTRAS, "web", ("fastapi_that_nobody_has",))
    said = {diagnosis.check: diagnosis for diagnosis in optional_parts()}
    assert said["extra web"].state is CheckState.MISSING
    assert said["extra web"].remedy == extras.install_command("web")
    assert {diagnosis.state for check, diagnosis in said.items() if check != "extra web"} == {CheckState.OK}
