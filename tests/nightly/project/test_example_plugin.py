"""examples/plugin in a fresh environment with the wheel, as its README describes."""

from __future__ import annotations

import json
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from skips import needs
from wheel_env import build_wheel, run, succeed, uv

pytestmark = [pytest.mark.lab, needs("redis-server", "redis-sentinel")]

PARTS = {
    "systems": {"redis"},
    "presets": {"redis"},
    "faults": {"redis_oom"},
    "workloads": {"redis-list"},
    "checks": {"loss_window_s"},
    "drills": {"redis-partition", "redis-partition-wait"},
    "suites": {"redis"},
    "settings": {"redis.down_after"},
}


def test_the_plugin_is_listed_finds_lost_writes_and_keeps_the_contracts(tmp_path: Path) -> None:
    programs, plugin = tmp_path / "venv/bin", tmp_path / "examples/plugin"
    outlast, install = programs / "outlast", ("pip", "install", "--python", programs / "python")
    uv("venv", "--python", sys.executable, tmp_path / "venv")
    uv(*install, build_wheel(tmp_path), "pytest")
    succeed([outlast, "examples"], tmp_path)
    uv(*install, plugin)

    with ThreadPoolExecutor() as pool:  # a drill mostly waits
        drill = pool.submit(run, [outlast, "drill", "redis-partition", "--json"], tmp_path)
        for kind, names in PARTS.items():
            listed = json.loads(succeed([outlast, "ls", kind, "--json"], tmp_path))[kind]
            assert names <= {part.get("name") or part["key"] for part in listed}
    done = drill.result()
    assert done.returncode == 1, done.stdout + done.stderr
    report = json.loads(done.stdout)
    verdicts = {check["name"]: check["verdict"] for check in report["checks"]}
    assert report["acked_lost"] > 0
    assert verdicts["lost_writes"] == verdicts["loss_window"] == "fail"
    assert verdicts["replicas_equal"] == verdicts["fault_effects"] == "pass"
    assert run([outlast, "report", report["store"], "--html", "run.html"], tmp_path).returncode == 1
    assert "Duration of the data loss" in (tmp_path / "run.html").read_text()

    # Editable from here on: the code is in a temporary directory, which labs hide.
    uv(*install, "--editable", plugin)
    with ThreadPoolExecutor() as pool:
        kit = pool.submit(succeed, [programs / "pytest", "-q", "--basetemp", tmp_path / "kit"], plugin)
        control = json.loads(succeed([outlast, "drill", "redis-partition-wait", "--json"], tmp_path))
        assert (control["verdict"], control["acked_lost"]) == ("pass", 0)
        assert control["acked"] > 0
        assert "15 passed in" in kit.result()
