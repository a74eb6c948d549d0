"""In a real lab, a backup that cannot be restored fails its duty."""

import shutil

import pytest
from benchmarks.detection import CORPUS
from many_entries import edit
from program import outlast
from skips import needs

pytestmark = [pytest.mark.lab, pytest.mark.timeout(400), needs("haproxy", "pgbouncer", "keepalived")]


def test_a_restore_command_that_reads_another_directory_restores_nothing(tmp_path):
    files = shutil.copytree(CORPUS / "clusters/patroni", tmp_path / "prod")
    edit(files, "db?/etc/patroni/patroni.yml", "cp /srv/wal-archive/%f %p", "cp /srv/wal-archive/old/%f %p")
    options = ("--rto", "60s", "--only", "tour-restore", "--exitfirst", "--no-simulate", "--json")
    assessment = outlast("assess", str(files), *options, timeout_s=380).json
    (restore,) = [duty for duty in assessment["coverage"] if duty["kind"] == "restore"]
    assert (restore["duty"], restore["state"]) == ("a backup restores", "failed"), restore
    assert "the backup cannot be restored" in restore["reason"]
    assert assessment["verdict"] == "fail"
