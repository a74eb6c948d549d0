"""A user's own builds are what runs, wherever they lie, and the stored run names them."""

from __future__ import annotations

import shlex
import sys
from pathlib import Path

import pytest
from program import outlast, outlast_in_process

from outlast._internal.postgres.builds.install import NEEDED, find
from outlast._internal.results.history.store import load_run
from outlast._internal.systems.etcd.member import etcd_program


def script(path: Path, body: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)


@pytest.mark.slow
@pytest.mark.lab
def test_a_lab_runs_the_builds_that_are_named(tmp_path: Path) -> None:
    for name, argv in (("etcd", [etcd_program()]), ("patroni", [sys.executable, "-m", "patroni"])):
        script(tmp_path / "prefix/bin" / name, f'echo "my own {name}"; exec {shlex.join(argv)} "$@"')
    builds = {
        "postgres": find(16).bin_dir,
        "patroni": tmp_path / "prefix",
        "etcd": tmp_path / "prefix/bin/etcd",
    }
    try:
        done = outlast("up", "--set=nodes=2", *(f"--bin={name}={path}" for name, path in builds.items()))
        assert done.code == 0, done
        store = Path(outlast("load", "append", "--duration=1s", "--rate=20/s", "--json").json["store"])
    finally:
        outlast("down", "--all")
    versions = load_run(store)[1].versions
    assert versions["PostgreSQL"].startswith("16.")
    assert all(versions[f"build of {name}"].startswith(str(path)) for name, path in builds.items())
    logs = "".join(log.read_text() for log in (store / "logs").iterdir())
    assert "my own patroni" in logs
    assert "my own etcd" in logs


@pytest.mark.parametrize("version", ["19beta1", "19rc2", "19devel", "19.1"])
def test_a_version_need_not_be_a_release(version: str, tmp_path: Path) -> None:
    for name in NEEDED:
        script(tmp_path / name, f"echo 'postgres (PostgreSQL) {version}'")
    assert find(19, tmp_path).version == version


@pytest.mark.parametrize(
    ("words", "reason"),
    [
        ("--bin=patroni=/nowhere", "no executable named patroni found at /nowhere"),
        ("--bin=postgres=/bin/true", "no executable named postgres"),
        ("--bin=mysql=/usr", "must be one of postgres"),
        ("--bin=etcd=/usr --runtime=docker", "cannot be used with the docker runtime"),
    ],
)
def test_an_unusable_build_is_rejected(words: str, reason: str) -> None:
    done = outlast_in_process("up", *words.split())
    assert done.code == 64
    assert reason in done.err
