"""The review reads the settings that Patroni 5 added as that release does."""

import shutil
from pathlib import Path

import pytest
from checkout import CHECKOUT

from outlast._internal.review.files import review_files

HOSTS = ("db1", "db2", "db3")


@pytest.fixture(autouse=True)
def site(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(CHECKOUT / "examples/patroni-keepalived", tmp_path / "site"))
    edit("    ttl: 30", "    ttl: 30\n    synchronous_mode: true")


def edit(old, new, hosts=HOSTS):
    for host in hosts:
        path = Path(host, "etc/patroni/patroni.yml")
        assert old in path.read_text()
        path.write_text(path.read_text().replace(old, new))


def rules():
    return {item.rule for item in review_files(["."])}


def test_sites_and_rules_by_role_add_no_finding():
    before = rules()
    edit("scope: shop", "scope: shop\nsite: east")
    edit("site: east", "site: west", ["db3"])
    edit("    ttl: 30", "    ttl: 30\n    synchronous_cross_site: prefer_remote")
    edit("  pg_hba:", "  pg_hba_primary: &rules")
    edit("  callbacks:", "  pg_hba_replica: *rules\n  callbacks:")
    assert rules() == before


@pytest.mark.parametrize(("role", "is_reported"), [("primary", True), ("replica", False)])
def test_the_primarys_own_parameters_decide_whether_commits_wait(role, is_reported):
    before = rules()
    edit("  callbacks:", f"  parameters_{role}: {{synchronous_commit: local}}\n  callbacks:")
    assert any(rule.startswith("commit-skips") for rule in rules() - before) is is_reported


def test_an_older_patroni_is_reported_to_ignore_them():
    edit("    ttl: 30", "    ttl: 30\n    synchronous_cross_site: remote_only")
    Path("versions.txt").write_text("".join(f"{host} patroni: patroni 4.1.6\n" for host in HOSTS))
    errors = {item.summary for item in review_files(["."]) if item.severity == "error"}
    assert errors == {"Patroni 4.1.6 ignores synchronous_cross_site"}
