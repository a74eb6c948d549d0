"""``outlast doctor`` exits 0 only when a drill would start."""

import pytest
from program import outlast

from outlast._internal.lab.clusters import import_check
from outlast._internal.lab.clusters.diagnosis import CheckState
from outlast._internal.lab.hosts.state import labs_folder
from outlast._internal.postgres.builds.install import find
from outlast._internal.postgres.servers.seed import seed_path

pytestmark = pytest.mark.lab


def examined():
    done = outlast("doctor", "--json", user="ordinary")
    return done.code, {check["check"]: check for check in done.json["checks"]}


def test_it_starts_a_real_cluster_and_leaves_nothing():
    code, checks = examined()
    assert code == 0, checks
    assert f"PostgreSQL {find(None).version} started" in checks["trial cluster"]["said"]
    assert list(labs_folder().iterdir()) == []


def test_a_server_that_cannot_start_fails_it(tmp_path, monkeypatch):
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "cache"))
    for checksums in (True, False):
        seed_path(find(None), checksums=checksums).mkdir(parents=True)  # an empty data directory
    code, checks = examined()
    assert code == 1
    assert [name for name, check in checks.items() if check["state"] == "bad"] == ["trial cluster"]
    assert list(labs_folder().iterdir()) == []


def test_a_library_that_does_not_load_is_named(tmp_path, monkeypatch):
    (tmp_path / "numpy.py").write_text("raise ImportError('numpy was built for another processor')")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    (found,) = import_check.try_libraries()
    assert found.state is CheckState.BAD
    assert "numpy was built for another processor" in found.said
