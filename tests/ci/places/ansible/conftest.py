from pathlib import Path

import pytest
import skips

COLLECTIONS = Path("/usr/local/lib/outlast-tests/ansible")
"""Where ``make systems`` puts ansible.posix, community.general and community.postgresql."""


@pytest.fixture(autouse=True)
def _in_own_project(tmp_path, monkeypatch):
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")


@pytest.fixture
def with_collections(monkeypatch):
    skips.require(None if COLLECTIONS.is_dir() else "Ansible's collections")
    monkeypatch.setenv("ANSIBLE_COLLECTIONS_PATH", str(COLLECTIONS))
