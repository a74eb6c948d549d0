"""With a synchronous standby, the partition of test_application.py loses none of a program's commits."""

import pytest
from skips import needs
from tests.drills.test_application import each_program, partition

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]


@needs("node")
@each_program(usual="pgbench")
def test_a_partition_loses_no_commits_with_a_synchronous_standby(tmp_path, monkeypatch, program):
    done = partition(tmp_path, monkeypatch, program, sync="on")
    found = done.json["program"]
    assert (found["lost"], found["uncertain"], done.json["checks"][1]["verdict"]) == (0, 0, "pass")
