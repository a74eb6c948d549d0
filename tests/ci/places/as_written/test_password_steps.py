"""The steps of a change read its passwords from files, and never contain one."""

import json
import re
import shutil
import subprocess

import pytest
from changed_files import PATRONI, sound_cluster
from many_entries import edit

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.serialise import to_document
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.secrets import redacted_value, secrets_in
from outlast._internal.places.as_written.reading.reader import describe, read_stack
from outlast._internal.places.as_written.rollout.saved_passwords import with_passwords
from outlast._internal.places.as_written.sandbox import password_files
from outlast._internal.places.as_written.section import STACK
from outlast._internal.places.as_written.steps.change import change_steps
from outlast._internal.places.as_written.steps.errors import NoStepsError
from outlast._internal.places.as_written.steps.file_edits import edits_between
from outlast._internal.places.as_written.steps.passwords import PasswordChange
from outlast._internal.places.as_written.steps.shell import WORK_DIRECTORY


def changed(tmp_path, manager, *edits):
    """Return the old and the new directory, and their stacks."""
    old = sound_cluster(manager, tmp_path)
    new = shutil.copytree(old, tmp_path / "new")
    for files, before, after in edits:
        edit(new, files, before, after)
    return old, new, read_stack([str(old)]), read_stack([str(new)])


def lab_of(old, after):
    return with_passwords(ClusterSpec(**describe([str(old)])), after)


def run_edits(steps, passwords, root, path):
    """Run on `root` the steps that save scripts, and the edit of one file without its check."""
    work = root / "work"
    (work / "passwords").mkdir(parents=True, exist_ok=True)
    for name, password in passwords.items():
        (work / "passwords" / name).write_text(f"{password}\n")
    for step in (step for step in steps if "db1" in step.hosts):
        if step.stand_in or "/edit <<" in step.command:
            code = re.sub(r"(?m)^is_saved .*", ":", step.command)
        elif found := re.search(rf"(?s)(sh \S+ {path}) [^\n]*?(<<'END'\n.*?\nEND\n)", step.command):
            code = " ".join(found.groups())
        else:
            continue
        code = code.replace(WORK_DIRECTORY, str(work)).replace(path, f"{root}{path}")
        subprocess.run(["sh", "-c", code], check=True)


@pytest.mark.parametrize(
    ("manager", "path", "old_text", "new_text"),
    [
        ("patroni", "/etc/patroni/patroni.yml", "example-repl", "'N3w''s $(a) & \\1 `b`'"),
        ("patroni", "/etc/patroni/patroni.yml", "example-super", '"N3w\\"s\\\\"'),
        ("pgpool", "/var/lib/postgresql/.pgpass", "example-repl", "N3w\\:a\\\\b"),
        ("pgpool", "/etc/pgpool2/pool_passwd", "example-report", "N3w-secret"),
    ],
)
def test_the_steps_and_the_way_back_write_a_password_without_holding_it(
    tmp_path, manager, path, old_text, new_text
):
    old, new, before, after = changed(tmp_path, manager, (f"db?{path}", old_text, new_text))
    forward, back = change_steps(before, after), change_steps(after, before)
    change = PasswordChange(before, after)
    change.masked(edits_between(before, after))
    assert "N3w" not in repr((forward, back)) and "example-" not in repr((forward, back))
    assert secrets_in([{"run": step.command, "title": step.title} for step in forward]) == []
    assert "ALTER ROLE" in next(step for step in forward if step.window).title
    host = shutil.copytree(old / "db1", tmp_path / "host")
    for steps, expected in ((forward, new), (forward, new), (back, old)):
        run_edits(steps, change.files, host, path)
        assert (host / path[1:]).read_text() == (expected / "db1" / path[1:]).read_text()


def test_a_role_changes_after_the_checks_and_the_window_ends_with_the_reload(tmp_path):
    *_, before, after = changed(tmp_path, "patroni", (PATRONI, "example-repl", "N3w-secret"))
    steps = change_steps(before, after)
    assert steps[0].stand_in and "new password of replicator" in steps[0].title
    inside = [step.title for step in steps if step.window]
    assert inside[0].startswith("Run ALTER ROLE") and inside[-1].startswith("Reload Patroni")
    assert "logs_in replicator" in steps[-2].command and "reconnect replicator" in steps[-1].command


def test_stored_documents_hide_the_passwords_and_cannot_be_run_without_them(tmp_path):
    old, *_, after = changed(tmp_path, "patroni", (PATRONI, "example-repl", "N3w-secret"))
    spec = lab_of(old, after)
    assert password_files.refusal(spec) is None
    stored = redacted_value(to_document(spec))
    assert "N3w" not in json.dumps(stored) and "example-repl" not in json.dumps(stored)
    assert "lacks the password" in password_files.refusal(STACK.replace(spec, stored["stack"]))
    outside = {"passwords": [{"file": "../name", "password": "text"}]}
    assert "must be a list" in password_files.refusal(STACK.replace(spec, outside))


def test_a_change_of_the_workloads_password_has_steps_but_no_rehearsal(tmp_path):
    old, _, before, after = changed(tmp_path, "patroni", ("db?/**/userlist.txt", "example-app", "N3w-secret"))
    steps = repr(change_steps(before, after))
    assert "set_password app " in steps and "N3w" not in steps and "example-" not in steps
    with pytest.raises(UnavailableError, match="log in as app"):
        lab_of(old, after)


def test_a_secret_of_another_system_is_refused(tmp_path):
    *_, before, after = changed(
        tmp_path, "patroni", (PATRONI, "etcd3:\n", "etcd3:\n  password: N3w-secret\n")
    )
    with pytest.raises(NoStepsError, match=r"patroni\.yml on db1 has a new secret") as error:
        change_steps(before, after)
    assert "N3w" not in str(error.value)
