"""A real lab records a script that is started through ssh and sudo, and a failed drill shows it."""

import json
import shutil

import pytest
from checkout import CHECKOUT
from program import outlast
from skips import needs

pytestmark = [pytest.mark.lab, pytest.mark.timeout(300)]
SCRIPT = """#!/bin/sh
sudo systemctl stop pgbouncer
missing-command "$1"
sleep 3
ls /missing
"""
DRILL = """
workload: {append: {rate: 20/s}}
timeline:
  - {at: 2s, action: command, on: db2, params: {run: "ssh db3 sudo sh /etc/hook.sh now || true"}}
  - {at: 10s, action: command, on: db2, params: {run: "false"}}
duration: 14s
"""


@needs("ip", "haproxy", "keepalived", "pgbouncer", "sshd")
def test_a_failed_drill_shows_what_a_script_did(tmp_path):
    cluster = shutil.copytree(CHECKOUT / "examples/patroni-keepalived", tmp_path / "cluster")
    (cluster / "db3/etc/hook.sh").write_text(SCRIPT)
    (tmp_path / "drill.yaml").write_text(DRILL)
    done = outlast("drill", str(tmp_path / "drill.yaml"), "--system", str(cluster), timeout_s=250)
    assert "On db3, line 5 of /etc/hook.sh failed" in done.out, done.out + done.err
    calls = json.loads(outlast("report", "last", "--json").out)["scripts"]
    (call,) = [call for call in calls if call["path"] == "/etc/hook.sh"]
    steps = [(step["line"], step["exit_code"], step["stopped_program"]) for step in call["steps"]]
    assert (call["arguments"], call["exit_code"]) == (["REDACTED"], 2)  # any unknown word could be a password
    assert steps == [(2, None, "pgbouncer"), (3, 127, ""), (4, None, ""), (5, 2, "")]
