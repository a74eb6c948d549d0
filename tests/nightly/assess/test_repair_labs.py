"""Real labs find the line that no rule of the review knows, among harmless differences."""

import json
import shutil
import subprocess

import pytest
from checkout import CHECKOUT
from many_entries import edit
from program import outlast
from skips import needs

pytestmark = [pytest.mark.lab, pytest.mark.timeout(900)]


@needs("ip", "haproxy", "keepalived", "pgbouncer", "git")
def test_the_patch_restores_the_peers_line_and_nothing_else(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    cluster = shutil.copytree(CHECKOUT / "benchmarks/detection_corpus/clusters/patroni", tmp_path / "prod")
    edit(cluster, "db2/**/haproxy.cfg", "balance roundrobin", "balance leastconn")
    proxy = cluster / "db2/etc/haproxy/haproxy.cfg"
    sound = proxy.read_text()
    edit(cluster, "db2/**/haproxy.cfg", "server db1 192.0.2.11:6432", "server db1 192.0.2.11")
    done = outlast("assess", "prod", "--rto=20s", "--only=tour-haproxy-under-db1", "--json", timeout_s=850)
    result = json.loads(done.out)
    (suspect,) = result["findings"][0]["suspects"]
    assert (suspect["host"], suspect["line"], suspect["is_proved"]) == ("db2", 21, True)
    assert result["recommendation"]["has_cured"] and not result["worse_with_fix"]
    subprocess.run(["git", "apply", "--unidiff-zero", result["patch_file"]], check=True)
    assert proxy.read_text() == sound
