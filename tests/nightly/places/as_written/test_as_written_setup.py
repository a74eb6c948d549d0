"""Clusters come up from files that lack a first-boot script, or that were written for containers."""

import re
import shutil

import pytest
from checkout import CHECKOUT
from program import outlast
from skips import needs

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]
EXAMPLE = CHECKOUT / "examples/patroni-keepalived"
STACKS = CHECKOUT / "tests/support/stacks"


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


@needs("haproxy", "pgbouncer", "keepalived", "ip")
def test_a_refused_login_ends_the_start_before_its_timeout(tmp_path, monkeypatch):
    monkeypatch.setenv("OUTLAST_PACE", "8")  # the timeout is then eight minutes
    site = shutil.copytree(EXAMPLE, tmp_path / "prod")
    for file in site.glob("*/etc/patroni/patroni.yml"):
        file.write_text(re.sub(r"pg_hba:\n( +- )", r"\g<0>host all clerk all reject\n\1", file.read_text()))

    done = outlast("up", str(site), "--name", "refused-login", "--set", "user=clerk", timeout_s=300)

    assert done.code == 1 and "clerk cannot log in through host=db-vip port=5000" in done.err, done
    assert "pg_hba.conf rejects" in done.err and "timed out" not in done.err


@pytest.mark.slow
@needs("haproxy", "ip")
def test_a_compose_project_runs_without_docker():
    comes_up(STACKS / "patroni-compose", "compose-as-written")
