"""PostgreSQL's WAL writer stops flushing when its clock steps back. That delays only asynchronous commits."""

import pytest
from program import outlast

pytestmark = pytest.mark.lab

DRILL = """
cluster: {preset: streaming, clocks: on}
workload: {append: {clients: 1, rate: 1/s}}
timeline: [{at: 1s, fault: clock_jump, on: primary, params: {by_s: 3600}, heal: 3s}]
duration: 6s
recovery: 10s
checks: {acked_lost: 0, replicas_equal: true}
"""


@pytest.mark.parametrize(("commit", "problems"), [("on", []), ("off", ["recovery"])])
def test_standbys_are_behind_only_if_they_lack_the_clients_commits(commit, problems, tmp_path) -> None:
    drill = tmp_path / "drill.yaml"
    drill.write_text(DRILL)
    done = outlast("drill", str(drill), "--json", f"--set=postgresql.parameters.synchronous_commit={commit}")
    assert [one["name"] for one in done.json["checks"] if one["verdict"] != "pass"] == problems
