"""Plugins of other packages are found by their entry points, and a broken one leaves the rest working."""

import json
import os
import subprocess
import sys

import pytest

from outlast.pace import scaled

GOOD = """
from outlast.registry import Plugin
PLUGIN = Plugin(faults={"hiccup": ".faults:Hiccup"}, presets="presets/*.yaml")
"""
HICCUP = """
from outlast.faults.network.net_loss import NetLoss
class Hiccup(NetLoss):
    name = "hiccup"
"""


@pytest.fixture
def install(tmp_path):
    def install(name, init, **modules):
        (tmp_path / name / "presets").mkdir(parents=True)
        (tmp_path / name / "presets" / f"{name}-pair.yaml").write_text("system: streaming\nnodes: 2\n")
        for module, text in {"__init__": init, **modules}.items():
            (tmp_path / name / f"{module}.py").write_text(text)
        info = tmp_path / f"{name}-1.dist-info"
        info.mkdir()
        (info / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {name}\nVersion: 1\n")
        (info / "entry_points.txt").write_text(f"[outlast.plugins]\n{name} = {name}:PLUGIN\n")

    install("good", GOOD, faults=HICCUP)
    return install


@pytest.fixture
def outlast(tmp_path):
    def run(*arguments):
        return subprocess.run(
            [sys.executable, "-m", "outlast.cli.main", *arguments],
            env={**os.environ, "PYTHONPATH": str(tmp_path)},
            capture_output=True,
            text=True,
            timeout=scaled(60),
        )

    return run


def listed(done, kind):
    assert done.returncode == 0, done.stderr
    return {one["name"] for one in json.loads(done.stdout)[kind]}


def test_the_parts_of_a_plugin_are_listed_and_can_be_used(install, outlast):
    done = outlast("ls", "faults", "--json")
    assert {"hiccup", "net_loss"} <= listed(done, "faults")
    assert done.stderr == ""
    assert outlast("validate", "good-pair").returncode == 0


@pytest.mark.parametrize(
    ("init", "line"),
    [
        ("import absent", "plugin bad is skipped: bad:PLUGIN cannot be imported: ModuleNotFoundError"),
        (
            "raise SystemExit('a\\nb')",
            "plugin bad is skipped: bad:PLUGIN cannot be imported: SystemExit: a b",
        ),
        ("PLUGIN = {}", "plugin bad is skipped: bad:PLUGIN is not an outlast.sdk.Plugin"),
        (GOOD.replace("hiccup", "net_loss"), "plugin bad: its fault net_loss is skipped: plugin generic has"),
        (GOOD.replace("hiccup", "cough"), "plugin bad: its fault cough cannot be imported: ModuleNotFound"),
        (
            GOOD.replace('"hiccup": ".faults:Hiccup"', '"cough": 3'),
            "plugin bad: its fault cough is not a Fault",
        ),
        (GOOD.replace('hiccup": ".', 'cough": "good.'), "plugin bad: its fault cough calls itself hiccup"),
        (GOOD.replace('{"hiccup": ".faults:Hiccup"}', "[1]"), "plugin bad is skipped: bad:PLUGIN cannot be"),
    ],
    ids=["import", "exit", "type", "taken", "part", "part-type", "part-name", "listing"],
)
def test_a_broken_plugin_gives_one_line_and_the_rest_works(install, outlast, init, line):
    install("bad", init)
    done = outlast("ls", "faults", "--json")
    assert {"hiccup", "net_loss"} <= listed(done, "faults")
    (warning,) = done.stderr.splitlines()
    assert warning.startswith(f"warning: {line}")


def test_a_name_in_use_is_reported_before_a_drill_that_could_mean_it(install, outlast):
    install("bad", GOOD.replace("hiccup", "host_power_off"))
    done = outlast("validate", "primary-power-off")
    assert done.returncode == 0
    assert "plugin bad: its fault host_power_off is skipped" in done.stderr


def test_a_drill_with_a_part_that_cannot_be_imported_is_refused(install, outlast, tmp_path):
    install("bad", GOOD.replace("hiccup", "cough"))
    drill = tmp_path / "drill.yaml"
    drill.write_text("workload: append\ntimeline: [{at: 1s, fault: cough, on: primary}]\n")
    done = outlast("drill", str(drill))
    assert done.returncode == 64
    assert "plugin bad: its fault cough cannot be imported" in done.stderr
    assert "Traceback" not in done.stderr
