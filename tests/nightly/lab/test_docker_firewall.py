"""Labs of containers where the FORWARD policy is DROP. The policy is set in a network namespace of the test's own."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from checkout import CHECKOUT
from skips import cannot

from outlast._internal.base.timeout_scaling import scaled

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("docker")]

IN_THE_NAMESPACE = """
import os, subprocess
from pathlib import Path
from daemon import need_daemon, small_daemon
from program import outlast
from outlast._internal.lab.hosts.state import labs_folder

subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
subprocess.run(["iptables", "-P", "FORWARD", "DROP"], check=True)
with small_daemon() as (os.environ["DOCKER_HOST"], _data):
    refused = outlast("-q", "up", "streaming", "--runtime", "docker")
    assert refused.code == 64 and "FORWARD chain is DROP" in refused.err, refused.err
    assert list(labs_folder().iterdir()) == []

del os.environ["DOCKER_HOST"]
need_daemon()
up = outlast("up", "streaming", "--runtime", "docker")
assert outlast("down", "--all").code == 0
assert up.code == 0, up.err
"""


def test_the_cause_is_named_and_the_daemon_of_the_tests_has_a_network() -> None:
    lacking = [name for name in ("dockerd", "iptables", "ip") if not shutil.which(name)]
    cannot(f"it needs root and {lacking}" if lacking or os.geteuid() != 0 else None)
    filters_bridges = Path("/proc/sys/net/bridge/bridge-nf-call-iptables").exists()
    cannot(None if filters_bridges else "br_netfilter is not loaded")
    environment = {**os.environ, "PYTHONPATH": str(CHECKOUT / "tests/support")}
    script = '"$0" -c "$1" && iptables -S FORWARD'
    argv = ["unshare", "--net", "sh", "-c", script, sys.executable, IN_THE_NAMESPACE]
    done = subprocess.run(
        argv, env=environment, capture_output=True, text=True, timeout=scaled(280), check=False
    )
    assert done.returncode == 0, done.stderr
    assert done.stdout == "-P FORWARD DROP\n"
