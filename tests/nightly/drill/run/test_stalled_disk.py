"""A sound cluster does not fail because the disk under its lab stalls."""

import json
import subprocess

import pytest
from program import command
from skips import needs, require
from waiting import for_s, until

from outlast._internal.lab.hosts import disks

pytestmark = [pytest.mark.lab, pytest.mark.alone, pytest.mark.timeout(180), needs("fsfreeze", "mkfs.ext4")]

DRILL = """
workload: {transactions: {clients: 4, rate: 200/s}}
duration: 10s
checks: {write_errors: 0}
"""


@pytest.fixture
def lab_disk(tmp_path_factory, monkeypatch):
    """Give the labs, but not the recordings, a file system that can be frozen."""
    require(disks.unavailable())
    state = tmp_path_factory.mktemp("stalled")
    state.chmod(0o755)
    monkeypatch.setenv("OUTLAST_STATE", str(state))
    image, labs = state / "disk.img", state / "labs"
    labs.mkdir()
    subprocess.run(["mkfs.ext4", "-q", image, "8G"], check=True, timeout=60)
    subprocess.run(["mount", "-o", "loop", image, labs], check=True, timeout=60)
    yield labs
    subprocess.run(["umount", labs], check=True, timeout=60)
    image.unlink()


@pytest.mark.parametrize(
    ("stall_s", "verdict", "words"),
    [(0.3, "pass", "not sent during pauses"), (2.5, "invalid", "its disk stalled")],
)
def test_a_frozen_disk_is_not_blamed_on_the_cluster(lab_disk, tmp_path, stall_s, verdict, words):
    drill = tmp_path / "steady.yaml"
    drill.write_text(DRILL)
    arguments = command("drill", str(drill), "--system", "streaming", "--json")
    with subprocess.Popen(arguments, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        assert any("running the workload" in line for line in process.stderr), process.stdout.read()
        subprocess.run(["sync", "--file-system", lab_disk], check=True, timeout=60)
        until(for_s(2), "the workload's warm-up")
        subprocess.run(["fsfreeze", "--freeze", lab_disk], check=True, timeout=60)
        try:
            until(for_s(stall_s), "the end of the stall")
        finally:
            subprocess.run(["fsfreeze", "--unfreeze", lab_disk], check=True, timeout=60)
        report = json.loads(process.communicate(timeout=120)[0])
    (errors,) = [check for check in report["checks"] if check["name"] == "write_errors"]
    assert words in errors["summary"]
    assert report["verdict"] == verdict
