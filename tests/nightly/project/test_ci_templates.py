"""The GitHub action and the GitLab template install Outlast, run it on real labs, and keep its reports."""

from __future__ import annotations

import re

import pytest
from ci_jobs import GitHubJob, GitLabJob
from markdown_it import MarkdownIt

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(900), pytest.mark.xdist_group("ci-jobs")]

APP = """
import subprocess, sys, time

assert sys.prefix == "/usr", sys.prefix
while True:
    subprocess.run(["psql", "-qc", "INSERT INTO orders VALUES (1)"])
    time.sleep(0.2)
"""
ASSESS = """assess managed --rto 60s --only switchover --junit own.xml
--setup 'psql -c "CREATE TABLE orders (id int)"'
-- python3 app.py
"""


@pytest.fixture(scope="module", params=[GitHubJob, GitLabJob])
def job(request, tmp_path_factory):
    return request.param(tmp_path_factory.mktemp("ci"))


def test_a_program_is_assessed_with_its_own_python(job):
    (job.project / "app.py").write_text(APP)
    assert job.run(run=ASSESS) == 2  # --only rules out a pass
    junit = (job.reports / "verdicts.xml").read_text()
    assert 'failures="0"' in junit and junit == (job.project / "own.xml").read_text()
    summary = MarkdownIt().enable("table").render(job.summary.read_text())
    assert "Program: python3 app.py" in summary and re.search(r"<td>.*orders.*</td>", summary)
    assert [page.name for page in job.reports.glob("*.html")] == ["report.html"]


def test_a_second_job_uses_the_cached_installation(job):
    assert job.run(run="--version") == 0
    (dependency,) = job.venv.glob("lib/*/site-packages/click/__init__.py")
    installed_ns = dependency.stat().st_ctime_ns
    assert job.run(run="assess patroni --dry-run") == 0  # it would refuse --junit
    assert dependency.stat().st_ctime_ns == installed_ns


def test_a_drill_leaves_its_reports(job):
    assert job.run(run="drill postgres-kill --profile fast") == 0
    assert 'failures="0"' in (job.reports / "verdicts.xml").read_text()
    assert len(list(job.reports.glob("*postgres-kill*.html"))) == 1
    assert re.search(r"^    PASS  .*\n +postgres-kill on ", job.summary.read_text(), re.M)
