"""The arguments for a playbook are checked before Ansible starts."""

from pathlib import Path

import pytest
from playbooks import write_project
from program import outlast_in_process

from outlast._internal.assess.planning.arguments import AssessArguments
from outlast._internal.assess.resuming.inputs import name_subject
from outlast._internal.base.errors import ConfigError
from outlast._internal.places.ansible.playbook import Playbook
from outlast._internal.places.ansible.project import StagedProject


@pytest.fixture(autouse=True)
def _in_own_project(tmp_path, monkeypatch):
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    write_project()


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("assess site.yml -e a=1", "requires a playbook and its inventory"),
        ("assess site.yml -i absent", "absent: no such file"),
        ("assess site.yml -i inventory -e @absent.yml", "absent.yml: no such file"),
        ("assess site.yml -i inventory -e hunter2", "expected NAME=VALUE"),
        ("assess roles -i inventory", "not a playbook"),
        ("assess roles/db/tasks/main.yml -i inventory --review-only", "not a playbook"),
        ("assess site.yml site.yml -i inventory", "exactly one playbook"),
        ("assess site.yml -i inventory --in-place", "cannot be combined with --in-place"),
        ("import site.yml -i inventory", "requires --hosts"),
    ],
)
def test_bad_arguments_are_refused(command, message):
    done = outlast_in_process(*command.split())
    assert (done.code, message in done.err, "hunter2" in done.err) == (64, True, False)


def test_a_reproduce_command_names_the_playbook_without_its_secrets():
    arguments = AssessArguments(
        sources=("site.yml",), seed=1, inventory=("inventory",), extra_vars=("ttl=20", "db_password=hunter2")
    )
    assert arguments.replay_only("dcs-down", 7) == (
        "outlast assess site.yml -i inventory -e ttl=20 -e db_password=REDACTED --only dcs-down --seed 7"
    )
    assert name_subject(arguments) != name_subject(
        AssessArguments(sources=("site.yml",), seed=1, inventory=("b",))
    )


def test_a_home_directory_is_never_copied(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(Path.cwd()))
    with pytest.raises(ConfigError, match="would get a copy of all of"):
        StagedProject(Playbook("site.yml", ("inventory",)), tmp_path / "stage")


def test_variables_behind_a_link_out_of_the_project_are_not_dropped_silently(tmp_path):
    (tmp_path / "shared").mkdir()
    Path("group_vars").symlink_to(tmp_path / "shared")
    with pytest.raises(ConfigError, match="leads out of the project"):
        StagedProject(Playbook("site.yml", ("inventory",)), tmp_path / "stage")
