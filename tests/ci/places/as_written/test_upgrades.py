"""A changed versions.txt gets the steps of a rolling upgrade, or stays untested."""

import os
import subprocess
from dataclasses import replace

import pytest
from changed_files import sound_cluster

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.reading.reader import describe, read_stack
from outlast._internal.places.as_written.rollout.lab import lab_for_change
from outlast._internal.places.as_written.section import STACK
from outlast._internal.places.as_written.software.choice import LabPrograms
from outlast._internal.places.as_written.software.patroni_builds import bundled_patroni
from outlast._internal.places.as_written.steps.change import change_steps
from outlast._internal.places.as_written.steps.errors import NoStepsError
from outlast._internal.places.as_written.steps.installer import saved_installer

NODES = ("db1", "db2", "db3")


@pytest.fixture
def files(tmp_path):
    def with_version(program, version, manager="patroni"):
        directory = sound_cluster(manager, tmp_path / f"{program}-{version}")
        lines = [f"{host} {program}: {version}\n" for host in NODES]
        (directory / "versions.txt").write_text("".join(lines) if version else "")
        return [str(directory)]

    return with_version


def steps_between(old, new):
    return change_steps(read_stack(old), read_stack(new))


def test_patroni_is_installed_on_the_standbys_first_and_on_the_primary_after_a_switchover(files):
    steps = steps_between(files("patroni", "3.3.0"), files("patroni", "4.0.4"))
    installing = [step for step in steps if "/patroni 4.0.4" in step.command]
    assert [step.hosts for step in installing] == [NODES, NODES]
    assert all(step.applies and step.stand_in for step in installing)
    standbys, primary = (step.command for step in installing)
    assert "if is_standby &&" in standbys and "switchover" not in standbys
    assert primary.index("switchover") < primary.index("wait_for is_standby") < primary.index("install.sh")
    assert """wait_for self_reports '"version": "4.0.4"'""" in steps[-1].command


def test_an_upgrade_to_patroni_4_from_before_3_1_has_the_warning_of_its_release_notes(files):
    first, *_ = steps_between(files("patroni", "3.0.2"), files("patroni", "4.0.4"))
    assert "only from 3.1.0" in first.title


@pytest.mark.parametrize("manager", ["patroni", "repmgr"])
def test_the_running_server_proves_a_minor_upgrade(files, manager):
    steps = steps_between(files("postgres", "16.3", manager), files("postgres", "16.4", manager))
    assert any("/bin/postgres 16.4" in step.command for step in steps)
    assert "160004" in steps[-1].command


def test_a_new_series_of_etcd_has_no_way_back(files):
    old, new = files("etcd", "3.4.23"), files("etcd", "3.5.1")
    assert "wait_for runs 3.5.1" in steps_between(old, new)[-1].command
    with pytest.raises(NoStepsError, match=r"cannot go back from 3\.5\.1 to 3\.4\.23"):
        steps_between(new, old)


@pytest.mark.parametrize(("old", "reason"), [("3.4.23", "one minor series"), ("3.5.1", "3.5.26 or later")])
def test_etcd_cannot_skip_what_its_manual_requires(files, old, reason):
    with pytest.raises(NoStepsError, match=reason):
        steps_between(files("etcd", old), files("etcd", "3.6.1"))


def test_a_partial_version_is_rejected(files):
    with pytest.raises(ConfigError, match="not a full version"):
        steps_between(files("patroni", "3.3.0"), files("patroni", "4.0"))


@pytest.mark.parametrize(
    ("program", "old", "new", "reason"),
    [
        ("haproxy", "2.6.12", "2.8.1", "not of HAProxy"),
        ("patroni", "", "4.0.4", "only one set of files"),
        ("postgres", "16.4", "17.1", "major upgrade"),
    ],
)
def test_a_change_without_commands_is_untested(files, program, old, new, reason):
    before, after = files(program, old), files(program, new)
    assert [step.command for step in steps_between(before, after)] == [""]
    with pytest.raises(UnavailableError, match=reason):
        lab_for_change(ClusterSpec(**describe(before, {}, None)), read_stack(after))


@pytest.mark.parametrize("lacks_old", [False, True])
def test_no_other_version_stands_in_for_a_lacking_one(files, lacks_old):
    old, new = ("9.9.9", bundled_patroni().version)[:: 1 if lacks_old else -1]
    paths = files("patroni", old)
    spec = ClusterSpec(**describe(paths, {}, None))
    spec = STACK.replace(spec, {**STACK.of(spec), "upgrades": {"db1": {"patroni": new}}})
    with pytest.raises(UnavailableError, match=r"lacks Patroni 9\.9\.9; add --fetch"):
        LabPrograms(spec, read_stack(paths), system(spec.system).postgres(spec)).by_host()


def test_bin_is_refused_for_an_upgraded_program(files):
    spec = replace(ClusterSpec(**describe(files("patroni", "3.3.0"), {}, None)), bin={"patroni": "/opt/own"})
    with pytest.raises(ConfigError, match="one build cannot stand for both"):
        lab_for_change(spec, read_stack(files("patroni", "4.0.4")))


@pytest.mark.parametrize(
    "upgrades", [[], {"db9": {}}, {"db1": {"haproxy": "2.8"}}, {"db1": {"etcd": "../1.2"}}]
)
def test_invalid_upgrades_in_a_drill_are_rejected(files, upgrades):
    spec = ClusterSpec(**describe(files("patroni", "3.3.0"), {}, None))
    spec = STACK.replace(spec, {**STACK.of(spec), "upgrades": upgrades})
    assert system(spec.system).illegal(spec).startswith("stack.upgrades must be")


@pytest.mark.parametrize(
    ("owner", "version", "code", "calls"),
    [
        ("rpm", "4.0.4", 0, "dnf -y install patroni-4.0.4\n"),
        ("pip", "4.0.4", 0, "python3 -m pip install patroni==4.0.4\n"),
        ("rpm", "3.3.10", 0, ""),
        ("rpm", "3.3.1", 1, "dnf -y install patroni-3.3.1\n"),
    ],
)
def test_the_installer_uses_the_programs_package_manager_and_checks_the_result(
    tmp_path, owner, version, code, calls
):
    manager = f'echo "${{0##*/}} $*" >> {tmp_path}/calls; echo patroni 4.0.4 > {tmp_path}/version'
    scripts = {
        "dpkg-query": "exit 1",
        "rpm": "echo patroni" if owner == "rpm" else "exit 1",
        "dnf": manager,
        "python3": f'if [ "$1" = -m ]; then {manager}; else cat {tmp_path}/version; fi',
    }
    files = {name: f"#!/bin/sh\n{code}\n" for name, code in scripts.items()}
    files |= {"patroni": f"#!{tmp_path}/python3\n", "version": "patroni 3.3.10\n", "calls": ""}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    script = saved_installer()[-2]
    environment = {"PATH": f"{tmp_path}:{os.defpath}"}
    done = subprocess.run(["/bin/sh", "-c", script, "sh", "patroni", version], env=environment, check=False)
    assert (done.returncode, (tmp_path / "calls").read_text()) == (code, calls)
