"""The search for residue finds what a lab left, and ignores what was created later."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from outlast._internal.lab.hosts.netns.lab_files import process_start_ticks
from outlast._internal.lab.hosts.residue import Census, find_residue, take_census


@pytest.fixture
def stranger() -> Iterator[subprocess.Popen[bytes]]:
    """A process that lives in a namespace of its own."""
    argv = [
        "unshare",
        "--user",
        "--uts",
        sys.executable,
        "-c",
        "print(1, flush=True); import time; time.sleep(60)",
    ]
    process = subprocess.Popen(argv, stdout=subprocess.PIPE)
    assert process.stdout is not None
    process.stdout.readline()
    yield process
    process.kill()
    process.wait()


def census_of(pid: int, folder: Path) -> Census:
    space = str(Path(f"/proc/{pid}/ns/uts").readlink())
    ticks = process_start_ticks(pid)
    return Census(folder, frozenset({(pid, ticks)}), frozenset({space}), ticks)


def test_a_live_process_its_namespace_and_its_directory_are_residue(
    stranger: subprocess.Popen[bytes], tmp_path: Path
) -> None:
    found = find_residue(census_of(stranger.pid, tmp_path))
    kinds = [line.split()[0] for line in found]
    assert kinds == ["process", "namespace", "directory"], found


def test_a_removed_lab_has_no_residue(stranger: subprocess.Popen[bytes], tmp_path: Path) -> None:
    census = census_of(stranger.pid, tmp_path / "gone")
    stranger.kill()
    stranger.wait()
    assert find_residue(census) == []


def test_a_namespace_number_reused_by_a_later_process_is_not_residue(
    stranger: subprocess.Popen[bytes], tmp_path: Path
) -> None:
    census = census_of(stranger.pid, tmp_path / "gone")
    earlier = replace(census, processes=frozenset(), taken_ticks=census.taken_ticks - 1)
    assert find_residue(earlier) == []


def test_a_namespace_number_reused_by_another_lab_is_not_residue(
    stranger: subprocess.Popen[bytes], tmp_path: Path
) -> None:
    census = census_of(stranger.pid, tmp_path / "gone")
    another = replace(census, processes=frozenset(), others=census.processes)
    assert find_residue(another) == []


def test_a_folder_without_a_lab_has_an_empty_census(tmp_path: Path) -> None:
    census = take_census(tmp_path)
    assert (census.processes, census.namespaces) == (frozenset(), frozenset())
