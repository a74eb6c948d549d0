"""The real programs decide whether a cluster can start, in a lab that is removed again."""

import asyncio
import re
import shutil

import pytest
from checkout import CHECKOUT
from program import outlast_in_process
from skips import needs

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.lab.hosts.state import labs_folder
from outlast._internal.places.as_written import system

pytestmark = [
    pytest.mark.lab,
    pytest.mark.timeout(180),
    needs("haproxy", "pgbouncer", "keepalived", "pgpool", "repmgr", "sshd", "ping", "arping"),
]
PATRONI = CHECKOUT / "examples/patroni-keepalived"
STACKS = CHECKOUT / "tests/support/stacks"


@pytest.fixture
def rehearse(tmp_path):
    def with_change(source, pattern, old, new):
        root = shutil.copytree(source, tmp_path / "site")
        for script in root.glob("*/etc/first-boot.sh"):  # such a script might complete the other files
            script.unlink()
        (file,) = root.glob(pattern)
        assert old in file.read_text()
        file.write_text(file.read_text().replace(old, new))
        asyncio.run(system.AsWrittenSystem().check_startable(load_cluster(root), timeout_s=120))

    return with_change


@pytest.mark.parametrize(
    ("source", "pattern", "old", "new", "cause"),
    [
        (PATRONI, "db3/**/haproxy.cfg", "timeout client", "timeout customer", "haproxy on db3 rejects"),
        (PATRONI, "db2/**/keepalived.conf", "interface ", "interface x", "keepalived on db2 rejects"),
        (PATRONI, "db2/**/pgbouncer.ini", "listen_port", "listen_prot", "pgbouncer failed on db2"),
        (PATRONI, "db3/etc/default/etcd", "STATE=new", "STATE=fresh", "etcd failed on db3"),
        (PATRONI, "db1/**/patroni.yml", "etcd3:", "etcd:", "v2 API"),
        (PATRONI, "db1/**/patroni.yml", "host replication", "host other", "db2 cannot log in"),
        (
            STACKS / "pgpool-ssh",
            "db2/**/pgpool.conf",
            "use_watchdog = on",
            "max_pool = many",
            "pgpool on db2 rejects",
        ),
        (STACKS / "repmgr-ssh", "db3/**/repmgr.conf", "automatic", "always", "repmgrd on db3 rejects"),
        (
            STACKS / "repmgr-ssh",
            "db3/**/postgresql.conf",
            "listen_addresses",
            "listen",
            "postgres on db3 rejects",
        ),
    ],
)
def test_what_stops_a_program_is_refused(rehearse, source, pattern, old, new, cause):
    with pytest.raises(ConfigError, match=cause):
        rehearse(source, pattern, old, new)


def test_what_a_program_only_complains_about_is_accepted(rehearse):
    before = set(labs_folder().glob("check-*"))
    rehearse(PATRONI, "db2/**/keepalived.conf", "vrrp_instance", "no_such_keyword\nvrrp_instance")
    assert set(labs_folder().glob("check-*")) <= before


def test_a_pg_hba_that_admits_no_client_is_refused(rehearse):
    with pytest.raises(ConfigError, match="the clients cannot log in"):
        rehearse(CHECKOUT / "examples/patroni", "patroni.yml", "host all all 10.", "hostssl all all 10.")


def edited(tmp_path, pattern, old, new):
    root = tmp_path / "site"
    if not root.exists():
        shutil.copytree(PATRONI, root)
    for file in root.glob(pattern):
        assert old in file.read_text()
        file.write_text(file.read_text().replace(old, new, 1))
    return root


def dry_run(root, *options):
    done = outlast_in_process("assess", str(root), "--dry-run", "-v", *options)
    return done.code, " ".join((done.out + done.err).split())


def test_a_dry_run_quotes_the_pooler_that_refuses_the_login(tmp_path):
    root = edited(tmp_path, "*/etc/pgbouncer/userlist.txt", '"', '# The shop\n"')
    code, output = dry_run(root, "--ignore", "pgbouncer-auth-file")
    assert code == 64, output
    assert "ERROR broken auth file" in output
    assert "a mistake in your files" in output


def test_a_client_commits_through_a_function_that_the_lab_supplies(tmp_path):
    lookup = "auth_user = pooler\nauth_query = SELECT login, hash FROM auth.find_login($1)\nauth_file"
    root = edited(tmp_path, "*/etc/pgbouncer/pgbouncer.ini", "auth_file", lookup)
    for file in root.glob("*/etc/pgbouncer/userlist.txt"):
        file.write_text('"pooler" "made-up"\n')
    code, output = dry_run(root)
    assert code == 0, output
    assert "find_login, which no script creates" in output
    assert "No run can pass" not in output


def test_a_program_runs_as_a_user_that_its_dockerfile_adds(tmp_path):
    root = tmp_path / "project"
    root.mkdir()
    (root / "Dockerfile").write_text(
        "FROM alpine\nRUN apk add pgbouncer && adduser -S pooler\nCOPY pgbouncer.ini /etc/pgbouncer/\n"
        "CMD pgbouncer -u pooler /etc/pgbouncer/pgbouncer.ini\n"
    )
    (root / "pgbouncer.ini").write_text(
        "[databases]\n* = host=db1 user=postgres\n[pgbouncer]\nlisten_addr = *\nauth_type = any\n"
    )
    node = (CHECKOUT / "examples/patroni/patroni.yml").read_text().replace("10.30.0.11:", "db1:")
    node = re.sub("hosts: .*", "hosts: etcd:2379", node).replace("scram-sha-256", "trust")
    (root / "db1.yml").write_text(node.replace("10.30.0.0/24", "0.0.0.0/0"))
    urls = "--listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://etcd:2379"
    (root / "compose.yml").write_text(
        f"services:\n  pooler: {{build: .}}\n  etcd: {{image: etcd, command: 'etcd {urls}'}}\n"
        "  db1: {image: shop/patroni, command: patroni /etc/patroni.yml, volumes: ['./db1.yml:/etc/patroni.yml']}\n"
    )
    code, output = dry_run(root)
    assert code == 0, output
    assert "but creates pooler" in output


def test_a_pooler_that_the_server_refuses_ends_the_start_before_its_timeout(tmp_path):
    root = edited(tmp_path, "*/etc/pgbouncer/pgbouncer.ini", "auth_file", "auth_user = pooler\n;auth_file")
    for file in root.glob("*/etc/pgbouncer/userlist.txt"):
        file.unlink()
    code, output = dry_run(root)
    assert code == 64, output
    assert "cannot log in through" in output
    assert 'password authentication failed for user "pooler"' in output
