"""A unit that hides the watchdog keeps its node from taking over in a lab, as it does on a real host."""

import shutil

import pytest
from checkout import CHECKOUT
from many_entries import edit
from program import outlast
from skips import needs

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(900)]
STEP = "tour-db1-to-db2"


@needs("ip", "haproxy", "keepalived", "pgbouncer")
def test_accepting_the_difference_does_not_hide_the_mistake(tmp_path):
    prod = shutil.copytree(CHECKOUT / "examples/patroni-keepalived", tmp_path / "prod")
    edit(prod, "db?/**/patroni.yml", "ttl: 30", "ttl: 20")
    edit(prod, "db?/**/patroni.yml", "loop_wait: 10", "loop_wait: 2")
    edit(prod, "db?/**/patroni.yml", "retry_timeout: 10", "retry_timeout: 5")
    edit(prod, "db2/**/patroni.service", "KillMode=process", "KillMode=process\nPrivateDevices=yes")
    # The step is accepted too, so that no fix is sought.
    options = (
        "--rto",
        "50s",
        "--only",
        STEP,
        "--accept",
        f"lab-privatedevices,{STEP}",
        "--no-simulate",
        "--json",
    )
    coverage = outlast("assess", str(prod), *options, timeout_s=850).json["coverage"]
    (duty,) = [duty for duty in coverage if (duty["host"], duty["duty"]) == ("db2", "takes over")]
    assert duty["state"] == "failed", duty
