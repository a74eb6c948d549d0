"""Clusters come up from files that lack a first-boot script, or that were written for containers."""

import shutil
from pathlib import Path

import pytest
from program import outlast
from skips import needs

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]
STACKS = Path(__file__).parents[1] / "support/stacks"


def comes_up(directory, name):
    try:
        done = outlast("up", str(directory), "--name", name, timeout_s=300)
        assert done.code == 0 and "streaming" in done.out, done
    finally:
        outlast("down", "--lab", name)


@needs("pgbouncer", "repmgr", "sshd")
def test_debians_servers_are_set_up_without_a_first_boot_script(tmp_path):
    left_out = shutil.ignore_patterns("first-boot.sh", "postgresql.service")
    comes_up(shutil.copytree(STACKS / "repmgr-ssh", tmp_path / "prod", ignore=left_out), "no-first-boot")


@pytest.mark.slow
@needs("haproxy", "ip")
def test_a_compose_project_runs_without_docker():
    comes_up(STACKS / "patroni-compose", "compose-as-written")
