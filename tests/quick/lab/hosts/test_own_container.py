"""What changes when Outlast itself runs in a container. tests/nightly/project/test_container.py uses a real one."""

import pytest
from assessments import failing_assessment
from program import outlast_in_process

from outlast._internal.assess.report.with_fix import apply_command
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.clusters import machine_checks
from outlast._internal.lab.hosts import ports
from outlast._internal.lab.hosts.own_container import missing_options
from outlast._internal.lab.hosts.state import labs_folder
from outlast._internal.postgres.builds.install import find
from outlast._internal.systems.pg_auto_failover import keeper
from outlast._internal.systems.repmgr import settings as repmgr_settings


@pytest.mark.parametrize(
    ("profile", "options"),
    [("docker-default (enforce)", ["--security-opt apparmor=unconfined"]), ("unconfined", [])],
)
def test_an_apparmor_profile_is_noticed(tmp_path, profile, options):
    (tmp_path / "attr").mkdir()
    (tmp_path / "attr/current").write_text(profile + "\n")
    assert missing_options(tmp_path) == options


def test_a_port_is_on_the_loopback_by_default():
    with ports.listen_on(0) as listener:
        assert listener.getsockname()[0] == "127.0.0.1"


def test_ports_are_never_opened_to_the_network_outside_a_container(monkeypatch):
    monkeypatch.setenv(ports.CONTAINER_PORTS, "25500-25519")
    monkeypatch.setattr(ports, "is_in_container", lambda: False)
    with pytest.raises(ConfigError, match="outside a container"):
        ports.bind_port("db1", None)


@pytest.mark.parametrize("text", ["yes", "9-1", "0-5", "1-70000"])
def test_an_invalid_range_of_ports_is_refused(monkeypatch, text):
    monkeypatch.setenv(ports.CONTAINER_PORTS, text)
    with pytest.raises(ConfigError, match="range of ports"):
        ports.bind_port("db1", None)


def test_the_default_version_yields_to_a_stated_one_and_is_never_ignored(monkeypatch):
    monkeypatch.setenv("OUTLAST_POSTGRESQL", "16")
    assert (find(None).major, find(18).major) == (16, 18)
    monkeypatch.setenv("OUTLAST_POSTGRESQL", "99")
    with pytest.raises(UnavailableError, match="PostgreSQL 99"):
        find(None)


@pytest.mark.parametrize("manager", [keeper, repmgr_settings])
def test_a_manager_that_lacks_the_default_version_does_not_run_another(monkeypatch, manager):
    monkeypatch.setenv("OUTLAST_POSTGRESQL", "99")
    with pytest.raises(UnavailableError, match="PostgreSQL 99"):
        manager.find(None)


@pytest.mark.parametrize("folder", ["/proc", "/dev/null/runs"])
def test_the_doctor_reports_that_runs_cannot_be_stored(monkeypatch, folder):
    monkeypatch.setenv("OUTLAST_RUNS", folder)
    (found,) = machine_checks._stored_runs()
    assert found.state == "bad" and "OUTLAST_RUNS" in found.remedy


def test_no_lab_is_left_if_runs_cannot_be_stored(monkeypatch, tmp_path):
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    monkeypatch.setenv("OUTLAST_RUNS", "/dev/null/runs")
    done = outlast_in_process("up", "patroni")
    assert done.code == 64 and "OUTLAST_RUNS" in done.err
    assert list(labs_folder().glob("*/")) == []


def test_the_patch_of_a_mounted_directory_has_a_path_that_also_works_outside():
    assessment = failing_assessment(patch_file="/project/.outlast/runs/one/fix.patch")
    assert apply_command(assessment).endswith(" .outlast/runs/one/fix.patch")
