"""A partition loses each kind of program's commits, unless there is a synchronous standby."""

import pytest
from skips import needs
from tests.ci.drill.run import test_application as usual
from tests.ci.drill.run.test_application import PROGRAMS, partition

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]


@pytest.mark.slow
@pytest.mark.parametrize("program", [name for name in PROGRAMS if name != "node"])
def test_a_partition_loses_commits_without_a_synchronous_standby(tmp_path, monkeypatch, program):
    usual.test_a_partition_loses_commits_without_a_synchronous_standby(tmp_path, monkeypatch, program)


@needs("node")
@pytest.mark.parametrize(
    "program", [pytest.param(name, marks=() if name == "pgbench" else pytest.mark.slow) for name in PROGRAMS]
)
def test_a_partition_loses_no_commits_with_a_synchronous_standby(tmp_path, monkeypatch, program):
    done = partition(tmp_path, monkeypatch, program, sync="on")
    found = done.json["program"]
    assert (found["lost"], found["uncertain"], done.json["checks"][1]["verdict"]) == (0, 0, "pass")
