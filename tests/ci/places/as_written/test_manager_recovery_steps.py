"""The recovery steps of the managers other than Patroni follow the user's files, or say why there are none."""

import subprocess

import pytest
from backed_up_clusters import DATA, add_online_recovery, plain_streaming, put, repmgr_with_address
from changed_files import sound_cluster
from many_entries import edit

from outlast._internal.places.as_written.disaster.manager import Disaster
from outlast._internal.places.as_written.disaster.runbook import manager_steps, recovery_runbook
from outlast._internal.places.as_written.disaster.tools import ToolSteps
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.steps.errors import NoStepsError

NODES = ("db1", "db2", "db3")
PROMOTE = "#!/bin/sh\nrepmgr -f /etc/repmgr.conf standby promote\n"


def runbook(files, restored="db1", links=None):
    """Return the text of all commands, each of which must be valid shell code."""
    disaster = Disaster(read_stack([str(files)]), NODES, restored, links or {})
    text = "\n".join(step.command for step in recovery_runbook(manager_steps(disaster), ToolSteps()))
    subprocess.run(["bash", "-n"], input=text, text=True, check=True)
    return text


def line_with(words, text):
    (line,) = {line for line in text.splitlines() if words in line}
    return line


def test_pgbouncer_is_pointed_at_the_restored_node_whatever_a_failover_has_written(tmp_path):
    line = line_with("primary.ini", runbook(sound_cluster("repmgr", tmp_path), "db3"))
    file = tmp_path / "primary.ini"
    file.write_text("[databases]\n* = host=db2 port=5432\nreports = host=db2\n")
    subprocess.run(["bash", "-ec", line.replace("/etc/pgbouncer", str(tmp_path))], check=True)
    assert file.read_text() == "[databases]\n* = host=192.0.2.13 port=5432\nreports = host=db2\n"


def test_a_password_in_repmgrs_file_is_read_when_the_step_runs(tmp_path):
    files = sound_cluster("repmgr", tmp_path)
    edit(files, "db?/etc/repmgr.conf", "user=repmgr", "user=repmgr password=example-manager")
    text = runbook(files)
    assert "example-manager" not in text
    function = text[text.index("use_login_of() {") :].partition("\n}")[0]
    script = f"{function}\n}}\nuse_login_of {files}/db2/etc/repmgr.conf; printenv PGPASSWORD"
    assert subprocess.check_output(["bash", "-ec", script], text=True) == "example-manager\n"


def test_an_address_that_the_promoting_script_takes_is_taken_with_its_commands(tmp_path):
    files = repmgr_with_address(tmp_path)
    edit(files, "db?/etc/repmgr.conf", " && /etc/repmgr/take-address.sh", "")
    put(files, "etc/repmgr/promote.sh", f"{PROMOTE}/etc/repmgr/take-address.sh\n")
    text = runbook(files)
    assert "ip addr add 192.0.2.100/24 dev eth0\narping -U -c 1 -I eth0 192.0.2.100 || true" in text
    assert "promote.sh" not in text


def test_a_script_for_repmgrs_events_is_told_of_a_promotion(tmp_path):
    files = repmgr_with_address(tmp_path)
    event = "'\nevent_notification_command='/etc/repmgr/take-address.sh %n %e %s"
    edit(files, "db?/etc/repmgr.conf", " && /etc/repmgr/take-address.sh", event)
    assert "as_server /etc/repmgr/take-address.sh 2 standby_promote 1" in runbook(files, "db2")


@pytest.mark.parametrize(
    ("code", "route"),
    [
        ("sudo ip addr add 192.0.2.100/24 dev $(cat /etc/device)", "192.0.2.100"),
        ("ssh root@pool systemctl reload haproxy", "haproxy"),
    ],
)
def test_a_route_that_only_a_promotion_moves_has_no_steps(tmp_path, code, route):
    files = sound_cluster("repmgr", tmp_path)
    put(files, "etc/repmgr/promote.sh", f"{PROMOTE}{code}\n")
    with pytest.raises(NoStepsError, match=rf"route \({route}\) without a promotion"):
        runbook(files)


def test_repmgr_without_its_daemon_is_registered_again_if_pgpool_promotes_with_it(tmp_path):
    files = sound_cluster("pgpool", tmp_path)
    for number, node in enumerate(NODES, start=1):
        settings = f"node_id={number}\nnode_name={node}\nconninfo='host={node} user=repmgr'\n"
        (files / node / "etc/repmgr.conf").write_text(settings)
    assert "repmgr" not in runbook(files)
    edit(files, "db?/etc/pgpool2/failover.sh", "$pg_ctl promote", "repmgr standby promote")
    text = runbook(files)
    assert text.index("standby register --force") < text.index("systemctl start pgpool2")


def test_pgpool_starts_with_only_the_restored_node_before_its_online_recovery(tmp_path):
    files = add_online_recovery(sound_cluster("pgpool", tmp_path))
    text = runbook(files)
    assert text.index("up down down") < text.index("recover 1\nrecover 2")
    assert "pg_basebackup" not in text and "example-pcp" not in text


def test_a_standby_gets_its_slot_its_wal_directory_and_its_own_settings(tmp_path):
    files = plain_streaming(tmp_path)
    for node in NODES:
        (files / node / DATA[1:]).mkdir(parents=True)
        (files / node / DATA[1:] / "postgresql.auto.conf").write_text(
            f"cluster_name = {node}\nwork_mem = 8MB\n"
        )
    text = runbook(files, links={"db3": {"pg_wal": "/srv/wal"}})
    assert "--waldir /srv/wal" in line_with("-C -S db3", text)
    assert text.count(f"append {DATA}/postgresql.auto.conf") == 3 and "work_mem" not in text


def test_a_password_that_is_lost_with_the_data_leaves_no_steps(tmp_path):
    files = plain_streaming(tmp_path)
    put(
        files,
        f"{DATA[1:]}/postgresql.auto.conf",
        "primary_conninfo = 'host=db1 user=repl password=example'\n",
    )
    for path in files.glob("db?/var/lib/postgresql/.pgpass"):
        path.unlink()
    with pytest.raises(NoStepsError, match="only in its data directory"):
        runbook(files)


def test_pg_autoctl_keeps_the_users_certificate_and_shows_no_password(tmp_path):
    files = sound_cluster("pg_auto_failover", tmp_path)
    tls = "[ssl]\nactive = 1\nsslmode = require\ncert_file = /etc/ssl/db.crt\nkey_file = /etc/ssl/db.key\n\n[timeout]"
    edit(files, "db?/**/pg_autoctl.cfg", "[timeout]", tls)
    text = runbook(files)
    assert "--server-cert=/etc/ssl/db.crt" in text and "--ssl-self-signed" not in text
    assert "example-" not in text
