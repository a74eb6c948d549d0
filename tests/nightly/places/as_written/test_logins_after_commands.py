"""After a drill's commands, every login that worked before must work on a new connection.

A test changes passwords in one lab, first completely, and then with omissions that open sessions hide.
"""

import contextlib
import json
import shutil
from pathlib import Path

import pytest
from checkout import CHECKOUT
from formation_files import CONFIG, DATA, write_formation
from program import outlast
from skips import needs

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(1200)]
STACKS = CHECKOUT / "tests/support/stacks"
NODES = ("db1", "db2", "db3")
PGPASS = "var/lib/postgresql/.pgpass"
HBA = "etc/postgresql/15/main/pg_hba.conf"


def edit(site, hosts, path, old, new):
    for file in (site / host / path for host in hosts):
        assert old in file.read_text()
        file.write_text(file.read_text().replace(old, new))


def add_script(site, name, **lines):
    """Give each host the script of one step of a runbook. Its lines on a host are the argument of that name."""
    for host, text in lines.items():
        (site / host / "usr/local/bin").mkdir(parents=True, exist_ok=True)
        (site / host / "usr/local/bin" / name).write_text(f"#!/bin/bash\nset -e\n{text}\n")
        (site / host / "usr/local/bin" / name).chmod(0o755)
        if "sudo " in text:
            (site / host / "etc/sudoers.d").mkdir(exist_ok=True)
            (site / host / "etc/sudoers.d/runbook").write_text(
                "postgres ALL=(root) NOPASSWD: /usr/bin/systemctl\n"
            )


def alter(**passwords):
    statements = "; ".join(f"ALTER ROLE {role} PASSWORD '{word}'" for role, word in passwords.items())
    return f'psql -c "{statements}"\n'


@contextlib.contextmanager
def runbooks(site):
    """Start a lab. Yield a function that runs a script on the hosts that have it, and returns ``still_works``."""

    def run(name):
        hosts = sorted(path.parents[3].name for path in site.glob(f"*/usr/local/bin/{name}"))
        params = {"user": "postgres", "run": f"/usr/local/bin/{name}"}
        timeline = [{"at": 1, "action": "command", "on": host, "params": params} for host in hosts]
        drill = {"workload": {"append": {"clients": 2, "rate": 5}}, "timeline": timeline, "duration": 6}
        (file := site.parent / f"{name}.json").write_text(json.dumps(drill))
        done = outlast("drill", str(file), "--lab", "logins", "--json", timeout_s=300)
        stored = b"".join(path.read_bytes() for path in Path(done.json["store"]).rglob("*") if path.is_file())
        assert "Canary" not in done.out + done.err and b"Canary" not in stored
        checks = {check["name"]: check for check in done.json["checks"]}
        assert checks["fault_effects"]["verdict"] == "pass" and "still_works" in checks, checks
        assert done.code == 0 or checks["still_works"]["verdict"] == "fail", checks
        return checks["still_works"]

    done = outlast("up", str(site), "--name", "logins", timeout_s=300)
    try:
        assert done.code == 0, done.out + done.err
        yield run
    finally:
        outlast("down", "--lab=logins")


def assert_working(check, *names):
    assert check["verdict"] == "pass" and all(name in check["summary"] for name in names), check


def failures(check):
    """Return what the check reports about each broken login, by the login's name."""
    assert check["verdict"] == "fail", check
    messages = (piece["message"] for piece in check["evidence"])
    return dict(text.split(" no longer works as before: ") for text in messages if "no longer" in text)


@needs("ip", "haproxy", "keepalived", "pgbouncer")
def test_every_patroni_and_every_pgbouncer_needs_the_new_password(tmp_path):
    site = shutil.copytree(CHECKOUT / "examples/patroni-keepalived", tmp_path / "site")
    config, users = "etc/patroni/patroni.yml", "etc/pgbouncer/userlist.txt"
    edit(site, NODES, config, "loop_wait: 10", "loop_wait: 2")
    edit(site, NODES, config, "local all postgres peer", "local all postgres scram-sha-256")
    edit(site, NODES, users, '-app"', '-app"\n"clerk" "example-clerk"\n"audit" "example-audit"')
    reload = "sudo systemctl reload patroni pgbouncer\n"
    complete = f"sed -i 's/example-\\(super\\|repl\\|clerk\\)/Canary1\\1/' /{config} /{users}\n{reload}"
    in_database = alter(postgres="Canary1super", replicator="Canary1repl", clerk="Canary1clerk")
    in_database = f"export PGPASSWORD=example-super\n{in_database}"
    add_script(site, "complete", db1=in_database + complete, db2=complete, db3=complete)
    patroni = f"sed -i s/Canary1repl/Canary2repl/ /{config}\n"
    pooler = f"sed -i s/example-audit/Canary2audit/ /{users}\n"
    in_database = "export PGPASSWORD=Canary1super\n" + alter(replicator="Canary2repl", audit="Canary2audit")
    add_script(
        site,
        "partial",
        db1=f"{in_database}{patroni}{pooler}sudo systemctl reload pgbouncer",
        db2=patroni + pooler + reload,
        db3=patroni + reload,
    )

    with runbooks(site) as run:
        assert_working(run("complete"), "replication login", "superuser login", "rewind login", "login clerk")
        check = run("partial")

    broken = failures(check)
    assert broken.keys() == {"the replication login", "the login audit"}
    assert "fails on db1 (running Patroni): password authentication failed" in broken["the replication login"]
    assert "fails on db3 (PgBouncer): " in broken["the login audit"]
    assert check["cause"]["remedy"].startswith("Change a password in the database and in every host's files")


@needs("pgbouncer", "repmgr", "sshd")
def test_repmgr_needs_the_new_password_on_every_node(tmp_path):
    site = shutil.copytree(STACKS / "repmgr-ssh", tmp_path / "site")
    edit(site, NODES, HBA, "24 trust", "24 scram-sha-256")
    edit(site, ["db1"], "etc/first-boot.sh", "'CREATE USER repmgr SUPERUSER'", '"$create"')
    create = "create=\"CREATE USER repmgr SUPERUSER PASSWORD 'example-repmgr'\""
    edit(site, ["db1"], "etc/first-boot.sh", "set -e", f"set -e\n{create}")
    for host in NODES:
        (site / host / PGPASS).parent.mkdir(parents=True)
        (site / host / PGPASS).write_text("*:*:*:repmgr:example-repmgr\n")
    complete = f"sed -i s/example-repmgr/Canary1word/ /{PGPASS}"
    add_script(site, "complete", db1=alter(repmgr="Canary1word") + complete, db2=complete, db3=complete)
    partial = f"sed -i s/Canary1word/Canary2word/ /{PGPASS}"
    add_script(site, "partial", db1=alter(repmgr="Canary2word"), db2=partial, db3=partial)

    with runbooks(site) as run:
        assert_working(run("complete"), "replication login", "repmgr's login", "login app")
        broken = failures(run("partial"))

    assert broken.keys() == {"the replication login", "repmgr's login"}
    assert all("fails on db1 (/etc/repmgr.conf): password" in detail for detail in broken.values())


@needs("pgpool", "sshd", "ping", "arping")
def test_pgpool_and_plain_standbys_need_the_new_password(tmp_path):
    site = shutil.copytree(STACKS / "pgpool-ssh", tmp_path / "site")
    config = "etc/pgpool2/pgpool.conf"
    own_role = "sr_check_user = 'lag'\nsr_check_password = 'example-lag'\nsr_check_period = 2"
    edit(site, NODES, config, "sr_check_user = 'pgpool'", own_role)
    edit(site, NODES, config, "health_check_period = 5", "health_check_period = 2")
    edit(site, ["db1"], "etc/first-boot.sh", "; CREATE", "; CREATE USER lag PASSWORD 'example-lag'; CREATE")
    complete = f"sed -i s/example-repl/Canary1repl/ /{PGPASS}\nsed -i s/example-lag/Canary1lag/ /{config}\n"
    complete += "sudo systemctl reload pgpool2\n"
    standby = (
        "psql -c \"ALTER SYSTEM SET primary_conninfo = 'host=db1 user=repl'\" -c 'SELECT pg_reload_conf()'"
    )
    in_database = alter(repl="Canary1repl", lag="Canary1lag")
    add_script(site, "complete", db1=in_database + complete, db2=complete + standby, db3=complete + standby)
    add_script(site, "partial", db1=alter(repl="Canary2repl", lag="Canary2lag"))

    with runbooks(site) as run:
        assert_working(run("complete"), "replication login", "replication check", "health check", "login app")
        broken = failures(run("partial"))

    assert broken.keys() == {"the replication login", "Pgpool-II's replication check"}
    assert "db1 (password file), db2 (primary_conninfo) and db3" in broken["the replication login"]


@needs("pgpool", "sshd", "ping", "arping")
def test_a_health_check_that_is_still_retrying_has_lost_its_login(tmp_path):
    site = shutil.copytree(STACKS / "pgpool-ssh", tmp_path / "site")
    patient = "health_check_max_retries = 1\nhealth_check_retry_delay = 60\nsr_check_period = 0"
    edit(site, NODES, "etc/pgpool2/pgpool.conf", "health_check_max_retries = 2", patient)
    add_script(site, "partial", db1=alter(pgpool="Canary1pool"))

    with runbooks(site) as run:
        assert "Pgpool-II's health check" in failures(run("partial"))


@needs("pg_autoctl")
def test_pg_autoctl_needs_the_new_password_on_every_node(tmp_path):
    write_formation(site := tmp_path / "site")
    edit(site, NODES, CONFIG, ":Canary@", ":example-monitor@")
    edit(site, NODES, CONFIG, "[replication]", "[replication]\npassword = example-repl")
    edit(site, NODES, f"{DATA}/pg_hba.conf", "replication all 192.0.2.0/24 trust", "replication all all md5")
    rule = "host all autoctl_node all md5\nhost all all"
    edit(site, ["mon"], f"{DATA}/pg_hba.conf", "host all all", rule)
    reload = f"pg_autoctl reload --pgdata /{DATA}"
    complete = f"sed -i s/example-repl/Canary1repl/ /{CONFIG}\n{reload}"
    in_database = alter(pgautofailover_replicator="Canary1repl")
    add_script(site, "complete", db1=in_database + complete, db2=complete, db3=complete)
    unloaded = f"sed -i s/Canary1repl/Canary3repl/ /{CONFIG}"
    in_database = alter(pgautofailover_replicator="Canary3repl")
    add_script(site, "unloaded", db1=in_database + unloaded, db2=unloaded, db3=unloaded)
    add_script(
        site, "partial", db1=f"sed -i 's/Canary3repl/Canary2repl/; s/example-monitor/Canary2mon/' /{CONFIG}"
    )

    with runbooks(site) as run:
        assert_working(run("complete"), "replication login", "login to the monitor")
        assert "db1 (running pg_autoctl)" in failures(run("unloaded"))["the replication login"]
        broken = failures(run("partial"))

    assert broken.keys() == {"the replication login", "pg_autoctl's login to the monitor"}
    assert all("fails on db1 (pg_autoctl.cfg): password" in detail for detail in broken.values())
