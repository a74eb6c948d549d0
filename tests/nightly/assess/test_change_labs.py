"""A change and a fix, rehearsed in real labs."""

import shutil

import pytest
from changed_files import PATRONI, SERVERS, change, sound_cluster
from skips import needs

import outlast
from outlast._internal.assess.selection import FailureSelection

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(1200)]


@needs("repmgr", "pgbouncer")
def test_a_lower_limit_reaches_the_primary_first(tmp_path):
    new = sound_cluster("repmgr", tmp_path)
    old = shutil.copytree(new, tmp_path / "today")
    change(new, (SERVERS, "", "max_connections = 60\n"))
    assessment = outlast.assess(str(new), from_=str(old), rto="60s", only="rollout")
    assert assessment.selected_verdict == "pass", assessment.reasons
    primary, standbys = (step for step in assessment.rollout.steps if step.applies)
    assert "The primary must lower max_connections first" in primary.title
    assert primary.downtime_s > standbys.downtime_s
    assert {step.state for step in assessment.rollout.way_back} == {"worked"}


@needs("repmgr", "pgbouncer")
def test_a_former_primary_that_awaits_an_operator_is_no_fault_of_a_change(tmp_path):
    new = sound_cluster("repmgr", tmp_path)
    old = shutil.copytree(new, tmp_path / "today")
    change(new, (SERVERS, "", "log_lock_waits = on\n"))
    assessment = outlast.assess(str(new), from_=str(old), rto="60s", only="rollout-power-off")
    assert (assessment.selected_verdict, assessment.findings) == ("pass", ())


@needs("pg_autoctl")
def test_a_new_rule_can_be_removed_after_pg_autoctl_has_appended_its_own(tmp_path):
    new = sound_cluster("pg_auto_failover", tmp_path)
    old = shutil.copytree(new, tmp_path / "today")
    rule = ("db?/**/pg_hba.conf", "", "host shop all 198.51.100.0/24 scram-sha-256\n")
    change(new, rule, (SERVERS, "shared_buffers = 128MB", "shared_buffers = 160MB"))
    rollout = outlast.assess(str(new), from_=str(old), rto="60s", only="rollout-back").rollout
    assert {step.state for step in rollout.way_back} == {"worked"}, rollout.no_way_back


@needs("haproxy", "keepalived", "pgbouncer")
def test_the_steps_of_a_verified_fix_have_worked(tmp_path, monkeypatch):
    files = sound_cluster("patroni", tmp_path)
    change(files, (PATRONI, "synchronous_mode: true", "synchronous_mode: false"))
    monkeypatch.setattr(
        FailureSelection, "lists", lambda _self, failure, _all: failure.drill.name == "primary-partition"
    )
    fix = outlast.assess(str(files), rto="60s", simulate=False).recommendation
    assert (fix.verified, fix.steps_rehearsed) == (True, True), fix.result


@needs("repmgr", "pgbouncer")
def test_a_new_archive_command_that_fails_stops_the_rollout(tmp_path):
    new = sound_cluster("repmgr", tmp_path)
    change(new, (SERVERS, "", "archive_mode = on\narchive_command = 'true'\n"))
    old = shutil.copytree(new, tmp_path / "today")
    library = "session_preload_libraries = 'auto_explain'\n"
    change(new, (SERVERS, "archive_command = 'true'\n", f"archive_command = 'cp %p /absent/%f'\n{library}"))
    assessment = outlast.assess(str(new), from_=str(old), rto="60s", only="rollout")
    assert assessment.selected_verdict == "fail"
    assert "archive_command fails" in assessment.rollout.failure


@needs("haproxy", "keepalived", "pgbouncer")
@pytest.mark.parametrize(
    ("old_text", "new_text", "excuse"),
    [
        ("synchronous_mode: true", "synchronous_mode: false", "turn synchronous replication off"),
        (
            "\n  parameters:\n",
            "\n  parameters:\n    synchronous_commit: remote_write\n",
            "ask for synchronous_commit = remote_write",
        ),
        (
            "\n  parameters:\n",
            "\n  parameters:\n    fsync: 'off'  # outlast: ignore fsync\n",
            "ask for fsync = off",
        ),
        ("mode_strict: true", "mode_strict: false", "ask for synchronous_mode_strict = false"),
    ],
    ids=["off", "remote_write", "fsync", "not-strict"],
)
def test_commits_can_be_weakened_on_purpose_and_restored(tmp_path, old_text, new_text, excuse):
    new = sound_cluster("patroni", tmp_path)
    old = shutil.copytree(new, tmp_path / "today")
    change(new, (PATRONI, old_text, new_text))
    assessment = outlast.assess(str(new), from_=str(old), rto="60s", only="rollout")
    assert assessment.selected_verdict == "pass", assessment.reasons
    assert assessment.findings[0].excuse.startswith(f"The new files {excuse}")
    assert {step.state for step in assessment.rollout.way_back} == {"worked"}, assessment.rollout.no_way_back
