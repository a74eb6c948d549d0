"""A step of the tour finds a planted mistake in a real lab."""

import re
import shutil

import pytest
from checkout import CHECKOUT
from program import outlast
from skips import needs

from outlast._internal.assess.experiment import experiment_of
from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.writing import written_drill
from outlast._internal.lab.interfaces.registry import system

pytestmark = [pytest.mark.lab, pytest.mark.timeout(200), needs("haproxy", "pgbouncer", "keepalived")]


def test_a_host_that_does_not_track_its_proxy_fails_to_hand_over(tmp_path):
    files = shutil.copytree(CHECKOUT / "examples/patroni-keepalived", tmp_path / "prod")
    config = files / "db2/etc/keepalived/keepalived.conf"
    config.write_text(re.sub(r"track_script \{[^}]*\}", "", config.read_text()))
    spec = load_cluster(str(files))
    failures = {failure.drill.name: failure for failure in system(spec.system).failures(spec)}
    step = experiment_of(failures["tour-haproxy-under-db1"], spec, 10)
    (tmp_path / "step.yaml").write_text(written_drill(step.drill, step.spec))

    report = outlast("drill", str(tmp_path / "step.yaml"), "--json", timeout_s=180).json

    (check,) = [check for check in report["checks"] if check["name"] == "duties"]
    states = {
        (duty["host"], duty["duty"]): duty["state"] for duty in check["evidence"][0]["details"]["duties"]
    }
    assert [duty for duty, state in states.items() if state == "failed"] == [("db2", "haproxy hands over")]
    assert states["db1", "haproxy hands over"] == "proved"
    assert (check["verdict"], report["verdict"]) == ("fail", "fail")
