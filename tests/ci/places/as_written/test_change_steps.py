"""The steps for each kind of change. ``tests/nightly`` runs them on real clusters."""

import shutil
import subprocess
from pathlib import Path

import pytest
from changed_files import PATRONI, SERVERS, change, sound_cluster

from outlast._internal.deployment.hosts import StackHost
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.steps.change import change_steps
from outlast._internal.places.as_written.steps.file_edits import FileEdit, edit_command, script_steps
from outlast._internal.places.as_written.steps.given_files import without_changed_secrets
from outlast._internal.places.as_written.steps.health import while_paused
from outlast._internal.places.as_written.steps.patroni import changed_keys
from outlast._internal.places.as_written.steps.shell import STARTED_AFTER, WORK_DIRECTORY


def in_order(text: str, *parts: str) -> bool:
    return sorted(parts, key=text.index) == list(parts)


def apply(edit: FileEdit, work: Path, check: tuple[str, ...] = ()) -> int:
    lines = [*(step.command for step in script_steps([edit])), *edit_command(edit, check)]
    script = "\n".join(lines).replace(WORK_DIRECTORY, str(work))
    return subprocess.run(["sh", "-ec", script], check=False, timeout=60).returncode


def test_a_script_is_added_with_its_mode_and_removed_again(tmp_path):
    file, lines = tmp_path / "new directory/hook", ["#!/bin/sh", "cat <<END", "$(date)", "END"]
    host = StackHost("db1", [])
    added = FileEdit(host, str(file), str(file), [], lines, "add", is_executable=True)
    assert (apply(added, tmp_path / "work", ("false",)), file.exists()) == (1, False)
    assert apply(added, tmp_path / "work") == 0
    assert (file.read_text().splitlines(), file.stat().st_mode & 0o777) == (lines, 0o755)
    assert apply(FileEdit(host, str(file), str(file), lines, [], "remove"), tmp_path / "work") == 0
    assert not file.exists()


@pytest.mark.parametrize("present", ["shared_buffers = 64GB", "shared_buffers = 600MB"])
def test_an_edit_works_on_the_real_file_and_on_the_labs_copy(tmp_path, present):
    file = tmp_path / "postgresql.conf"
    file.write_text(f"port = 1\n{present}\n")
    old, new, in_lab = (["port = 1", f"shared_buffers = {size}"] for size in ("64GB", "96GB", "600MB"))
    edit = FileEdit(StackHost("db1", []), str(file), str(file), old, new, in_lab=in_lab)
    assert (apply(edit, tmp_path / "work"), file.read_text().splitlines()) == (0, new)


def test_a_change_between_two_values_that_the_lab_lowers_gets_steps(tmp_path):
    site = sound_cluster("repmgr", tmp_path)
    change(site, (SERVERS, "", "shared_buffers = 4000GB\n"))
    text = "".join(change(site, (SERVERS, "4000GB", "5000GB")))
    assert in_order(
        text, "+shared_buffers = 5000GB", "systemctl restart", "is_in_force shared_buffers 5000GB"
    )


def test_a_new_service_is_enabled_and_the_way_back_stops_it_before_its_unit_goes(tmp_path):
    old = sound_cluster("repmgr", tmp_path)
    new = shutil.copytree(old, tmp_path / "new")
    (new / "db1/etc/systemd/system/side.service").write_text("[Service]\nExecStart=/bin/sleep 9\n")
    (new / "db1/etc/systemd/system-preset/60-side.preset").write_text("enable side.service\n")
    before, after = read_stack([str(old)]), read_stack([str(new)])
    there, back = (
        "".join(step.command for step in change_steps(*pair)) for pair in ((before, after), (after, before))
    )
    assert in_order(
        there, "ExecStart=/bin/sleep 9", "daemon-reload", "systemctl enable side", "control start"
    )
    assert in_order(
        back, "systemctl stop side", "systemctl disable side", "rm -f /etc/systemd/system/side.service"
    )
    assert change_steps(before, before) == ()


def test_etcd_restarts_only_while_all_members_are_healthy(tmp_path):
    edit = ("db?/etc/default/etcd", "", "ETCD_ELECTION_TIMEOUT=1500\n")
    step = change(sound_cluster("patroni", tmp_path), edit)[-1]
    assert in_order(step, "192.0.2.13:2379/health", "wait_for all_members_work", "+ETCD_ELECTION_TIMEOUT")
    assert step.endswith("restart\nwait_for all_members_work\n)")


def test_pgpool_does_not_fail_over_while_a_server_restarts(tmp_path):
    steps = change(sound_cluster("pgpool", tmp_path), (SERVERS, "", "autovacuum_max_workers = 5\n"))
    restarts = [index for index, step in enumerate(steps) if "systemctl restart" in step]
    assert len(restarts) == 2
    for index in restarts:
        assert "DISALLOW_TO_FAILOVER" in steps[index - 1] and "is_attached 2" in steps[index + 1]


@pytest.mark.parametrize(
    ("manager", "edit", "named"),
    [
        ("patroni", ("db1/etc/default/etcd", "etcd/shop", "etcd/other"), "etcd's data-dir"),
        ("patroni", (PATRONI, "16/main", "16/other"), "data directory"),
        ("repmgr", ("db1/etc/first-boot.sh", "", "true\n"), "first-boot.sh"),
        ("pg_auto_failover", ("db?/**/pg_autoctl.cfg", "= minimal", "= lan"), "hba_level"),
    ],
)
def test_a_change_without_a_procedure_is_refused(tmp_path, manager, edit, named):
    (only,) = change(sound_cluster(manager, tmp_path), edit)
    assert "no safe steps" in only and named in only


def test_a_removed_slot_leaves_no_empty_entry():
    old = {"slots": {"a": {"type": "physical"}, "b": {"type": "physical"}}}
    assert changed_keys(old, {"slots": {"b": {"type": "physical"}}}) == {("slots", "a"): None}


@pytest.mark.parametrize(
    ("path", "line"),
    [
        ("/etc/patroni.yml", "password: {}"),
        ("/etc/userlist.txt", '"app" "{}"'),
        ("/var/lib/postgresql/.pgpass", "*:*:*:app:{}"),
    ],
)
def test_a_line_that_differs_only_in_a_secret_counts_as_unchanged(path, line):
    old, new = line.format("Kq7vRt2mXp"), line.format("Zw4nBc8yLd")
    assert without_changed_secrets(path, [old], [new, "added: 1"]) == [old, "added: 1"]


def test_a_start_time_that_cannot_be_read_proves_no_restart(tmp_path):
    script = f"systemctl() {{ false; }}\n{STARTED_AFTER}\nstarted_after {tmp_path}"
    assert subprocess.run(["sh", "-c", script], check=False, timeout=60).returncode == 1


def test_the_checks_read_the_superusers_password_from_patronis_file_if_they_need_it(tmp_path):
    site = sound_cluster("patroni", tmp_path)
    change(site, (PATRONI, "local all postgres peer", "local all all scram-sha-256"))
    text = "".join(change(site, (PATRONI, "wal_sender_timeout: 22s", "wal_sender_timeout: 25s")))
    (function,) = {line for line in text.splitlines() if line.startswith("sql()")}
    function = function.replace("/etc/patroni/", f"{site}/db1/etc/patroni/")
    script = f"as_owner() {{ printenv PGPASSWORD; }}\n{function}\nsql"
    assert subprocess.check_output(["sh", "-c", script], text=True, timeout=60) == "example-super\n"
    assert "example-super" not in text


def test_a_new_library_is_looked_for_before_any_edit(tmp_path):
    site = sound_cluster("repmgr", tmp_path)
    text = "".join(change(site, (SERVERS, "", "session_preload_libraries = '$libdir/auto_explain.so'\n")))
    assert in_order(text, "\nhas_library auto_explain\n", "+session_preload_libraries")


def test_a_new_archive_command_must_archive_a_file(tmp_path):
    site = sound_cluster("repmgr", tmp_path)
    text = "".join(change(site, (SERVERS, "", "archive_command = 'cp %p /new/%f'\n")))
    assert in_order(text, "is_in_force archive_command", "\narchives\n")


@pytest.mark.parametrize("restart", ["true", "false"])
def test_repmgrd_is_unpaused_once_whether_or_not_the_restart_works(restart):
    script = "\n".join(["set -e", *while_paused("echo", [restart])])
    done = subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=False, timeout=60)
    assert done.stdout.splitlines() == ["service pause", "service unpause"]
    assert done.returncode == (restart == "false")
