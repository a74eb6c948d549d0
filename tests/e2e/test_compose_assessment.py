"""``outlast assess --compose`` on a small Patroni project whose entrypoint writes its configuration."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from daemon import need_base_image

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("docker"), pytest.mark.timeout(7200)]

PROJECT = Path(__file__).parents[1] / "data" / "scratch-patroni"


@pytest.fixture
def project(tmp_path: Path) -> Path:
    need_base_image()
    return Path(shutil.copytree(PROJECT, tmp_path / "shop"))


def assess(project: Path, *options: str) -> subprocess.CompletedProcess[str]:
    variables = {"OUTLAST_STATE": str(project.parent / "state")}
    command = [sys.executable, "-m", "outlast", "assess", "--compose", "compose.yml", *options]
    return subprocess.run(
        command, cwd=project, env=os.environ | variables, capture_output=True, text=True, check=False
    )


def test_a_whole_assessment_fails_the_project_and_patches_its_own_files(project: Path) -> None:
    done = assess(project, "--rto", "45s", "--accept", "manager-hang", "--json")

    report = json.loads(done.stdout)
    assert (done.returncode, report["verdict"], report["ended"]) == (1, "fail", "complete"), done.stderr
    fails = {failure["name"]: bool(failure["fails_with"]) for failure in report["tested"]}
    still_fails = {failure["name"]: bool(failure["fails_with"]) for failure in report["tested_with_fix"]}
    assert not any(fails[name] for name in ("switchover", "postgres-kill", "network-blip"))
    # Nothing restarts the proxy, and a primary whose Patroni hangs goes on committing beside the new one.
    assert fails["haproxy-kill"]
    assert next(failure for failure in report["tested"] if failure["name"] == "manager-hang")["two_writers_s"]
    assert not still_fails["haproxy-kill"]
    subprocess.run(["patch", "-p1", "-i", report["patch_file"]], cwd=project, check=True)
    assert (project / "compose.yml").read_text().count("restart: unless-stopped") == 3
    stored = [path.read_bytes() for path in (project.parent / "state").rglob("*") if path.is_file()]
    assert not any(b"canary-" in content for content in [*stored, (done.stdout + done.stderr).encode()])


def test_a_cluster_that_does_not_come_up_quotes_the_container_at_fault(project: Path) -> None:
    with (project / "haproxy.cfg").open("a") as file:
        file.write("    no-such-keyword\n")

    done = assess(project)

    assert done.returncode == 2, done.stderr
    assert "the container of proxy is exited" in done.stderr
    assert "no-such-keyword" in done.stderr
