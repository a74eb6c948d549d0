"""The real programs decide whether a cluster can start, in a lab that is removed again."""

import asyncio
import shutil

import pytest
from checkout import CHECKOUT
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
