"""Clusters fail over, and fail to start, with their files unchanged."""

import json
import shutil
from pathlib import Path

import pytest
from checkout import CHECKOUT
from program import outlast
from skips import needs

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]
EXAMPLE = CHECKOUT / "examples/patroni-keepalived"


def power_off(directory, stack, *steps, options=()):
    """Return the report of a light drill, whose limit leaves room for a busy machine."""
    timeline = [{"at": 3, "fault": "host_power_off", "on": "primary", "heal": "after_failover"}, *steps]
    checks = {"leader_changes": 1, "outage_s": 120, "replicas_equal": True}
    drill = {"workload": {"append": {"clients": 2, "rate": 5}}, "timeline": timeline, "checks": checks}
    (directory / "drill.json").write_text(json.dumps(drill | {"duration": 150, "until": "recovered"}))
    done = outlast(
        "drill",
        str(directory / "drill.json"),
        "--system",
        str(stack),
        *options,
        "--json",
        user="ordinary",
        timeout_s=400,
    )
    assert "checks" in done.json, done.err
    verdicts = {check["name"]: check["verdict"] for check in done.json["checks"]}
    assert [verdicts[name] for name in ("leader_changes", "outage", "replicas_equal")] == ["pass"] * 3, (
        done.json["checks"]
    )
    assert "differences" not in verdicts or verdicts["differences"] == "pass"
    return done


@needs("haproxy", "pgbouncer", "keepalived", "ip")
def test_patroni_fails_over_behind_a_virtual_address(tmp_path):
    done = power_off(tmp_path, EXAMPLE)
    store = Path(done.json["store"])
    assert "host=db-vip port=5000" in done.err and done.json["outage_s"] > 15
    logs = "".join(path.read_text() for path in store.glob("logs/db[23]-*"))
    assert (
        "is now primary of shop" in logs and "Entering MASTER STATE" in logs
    )  # the callback ran, through sudo
    assert (store / "config/db1/files/haproxy.cfg").read_text() == (
        EXAMPLE / "db1/etc/haproxy/haproxy.cfg"
    ).read_text()
    assert [path for path in store.rglob("*.*") if b"example-super" in path.read_bytes()] == []


@needs("haproxy", "pgbouncer", "keepalived", "ip")
def test_a_program_that_does_not_start_is_quoted_with_its_host_and_file(tmp_path):
    broken = shutil.copytree(EXAMPLE, tmp_path / "prod") / "db2/etc/pgbouncer/pgbouncer.ini"
    broken.write_text(broken.read_text().replace("= transaction", "= transactions"))
    done = outlast("up", str(tmp_path / "prod"), "--name", "broken-as-written")
    assert done.code == 1 and f"pgbouncer failed on db2 with {broken}" in done.err, done
    assert 'invalid value "transactions" for parameter pool_mode' in done.err
    logs = Path(done.err.partition("the hosts' logs are in ")[2].split()[0])
    assert "pool_mode" in (logs / "db2-pgbouncer.log").read_text()
    assert "broken-as-written" not in outlast("ls", "labs").out
