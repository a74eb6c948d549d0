"""A command that names an Ansible project is completed by a question, or by a hint that keeps its options."""

import os
import signal
from pathlib import Path

import pytest
from program import outlast_in_process
from sound_files import write
from terminal import Talk

from outlast._internal.base.questions import OfferedAnswer, ask_choice, asking_with
from outlast._internal.frontends.cli.assess import command

STEP = "- hosts: db\n  tasks: [{template: {src: ../patroni.yml.j2, dest: /etc/patroni.yml}}]\n"
PROJECT = {
    "patroni.yml.j2": "scope: shop\nname: {{ name }}\nrestapi:\n  listen: {{ address }}:8008\n",
    "postgres-deploy.yml": "- import_playbook: steps/postgres-deploy-first.yml\n"
    "- name: Others\n  ansible.builtin.import_playbook: './steps/postgres-deploy-others.yml'\n",
    "steps/postgres-deploy-first.yml": STEP,
    "steps/postgres-deploy-others.yml": STEP,
    "single.yml": STEP,
    "production.ini": "[db]\ndb1\n",
    "staging.ini": "[db]\ndb2\n",
    "Pipfile": "[dev-packages]\n\n[packages]\n",
}
PLAYBOOK_QUESTION = "Which playbook deploys your cluster?"


@pytest.fixture(autouse=True)
def _in_project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("CI", raising=False)
    write(Path(), PROJECT)


def hint_lines(*words):
    done = outlast_in_process("assess", *words)
    assert done.code == 64
    return [line.strip() for line in done.err.splitlines()]


def test_the_hint_lists_the_candidates_but_no_imported_playbook():
    assert hint_lines(".", "--review-only")[2:5] == [
        "outlast assess postgres-deploy.yml -i production.ini --review-only",
        "the other playbooks are: single.yml",
        "the other inventories are: staging.ini",
    ]


def test_the_hint_keeps_the_typed_options_and_hides_their_secrets():
    line = hint_lines(".", "-i", "staging.ini", "--rto", "45s", "-e", "db_password=s3cret", "-x")[2]
    assert line.startswith("outlast assess postgres-deploy.yml -i staging.ini --rto 45s --extra-vars ")
    assert line.endswith(" --exitfirst") and "s3cret" not in line


def test_the_hint_keeps_the_playbook_that_the_user_named():
    assert (
        hint_lines("single.yml", "-e", "a=1")[2]
        == "outlast assess single.yml -i production.ini --extra-vars a=1"
    )


def test_a_named_playbook_gets_the_inventory_of_ansible_cfg(monkeypatch):
    rendered = []

    def record(sources, inventories, *_):
        rendered.append((sources, inventories))
        return sources

    Path("ansible.cfg").write_text("[defaults]\ninventory = ./staging.ini ; for now\n")
    monkeypatch.setattr(command, "rendered_sources", record)
    outlast_in_process("assess", "single.yml", "--review-only")
    assert rendered == [(("single.yml",), ()), (("single.yml",), ("staging.ini",))]


def test_the_answers_on_a_terminal_complete_the_same_command():
    talk = Talk("assess", ".", "--review-only", "-e", "@absent.yml")
    talk.answers([("Type a number", "3"), ("Type a number", "2"), ("2. staging.ini", "2")])
    assert talk.end()[0] == 64
    assert 'outlast.yaml: sources: ["single.yml"]' in talk.said
    assert "To skip this question, pass -i staging.ini" in talk.said
    assert "absent.yml: no such file or directory" in talk.said  # only a complete command gets this far


def test_enter_skips_the_question():
    talk = Talk("assess", ".", "--review-only")
    talk.answer("press Enter to skip", "")
    assert talk.end()[0] == 64
    assert "the other playbooks are: single.yml" in talk.said


def test_ctrl_c_ends_a_question():
    talk = Talk("assess", ".", "--review-only")
    talk.answer("press Enter to skip", "x")
    os.kill(talk.pid, signal.SIGINT)
    assert talk.end()[0] == 130
    assert "Traceback" not in talk.said


def test_nothing_is_asked_in_ci(monkeypatch):
    monkeypatch.setenv("CI", "true")
    talk = Talk("assess", ".", "--review-only")
    assert talk.end()[0] == 64
    assert PLAYBOOK_QUESTION not in talk.said


def test_a_question_is_asked_once_and_only_by_the_command_line():
    asked, choices = [], [OfferedAnswer("a"), OfferedAnswer("b")]
    with asking_with(lambda question, _choices: asked.append(question) or 1):
        assert [ask_choice("Which?", choices), ask_choice("Which?", choices)] == [1, 1]
    assert (ask_choice("Which?", choices), asked) == (None, ["Which?"])
