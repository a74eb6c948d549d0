"""The copy of Outlast that the CI guide puts into the user's repository."""

import re
import shutil
import sys

import pytest
from ci_jobs import GitHubJob, GitLabJob
from skips import needs

pytestmark = pytest.mark.timeout(900)

GO_MODULE = {
    "go.mod": "module shop\ngo 1.19\nrequire orders v0.0.0\nreplace orders => ./orders\n",
    "main.go": 'package main\nimport _ "orders"\nfunc main() {}\n',
    "orders/go.mod": "module orders\n",
    "orders/orders.go": "package orders\n",
}


@needs("go")
def test_go_ignores_the_copy(tmp_path):
    job = GitHubJob(tmp_path)
    job.copy_outlast()
    (job.project / "orders").mkdir()
    for name, text in GO_MODULE.items():
        (job.project / name).write_text(text)
    go = shutil.which("go")
    assert job.shell(f"{go} build ./...; {go} mod tidy; {go} mod vendor", {"GOPROXY": "off"}) == 0
    assert (job.source / "action.yml").exists()


def test_pytest_ignores_the_copy(tmp_path, capfd):
    job = GitHubJob(tmp_path)
    job.copy_outlast()
    (job.project / "test_shop.py").write_text("def test_shop(): pass\n")
    assert job.shell(f"{sys.executable} -m pytest", {}) == 0
    assert "collected 1 item\n" in capfd.readouterr().out


@pytest.mark.slow
@pytest.mark.parametrize("kind", [GitHubJob, GitLabJob])
def test_a_cached_installation_follows_the_lock_of_a_copy_in_vendor(tmp_path, kind):
    job = kind(tmp_path)
    job.copy_outlast()
    job.source = job.source.parent.rename(job.project / "vendor") / "outlast"
    lock = job.source / "constraints.txt"
    for version in ("4.0.6", "4.0.5"):
        lock.write_text(re.sub(r"(?m)^patroni==\S+", f"patroni=={version}", lock.read_text()))
        assert job.run(run="--version") == 0
        assert list(job.venv.glob(f"lib/*/site-packages/patroni-{version}.dist-info"))
