"""``validate`` refuses exactly the pg_hba rules with which a lab cannot start."""

from __future__ import annotations

from pathlib import Path

import pytest
from plain_servers import plain_servers

from outlast._internal.base.config import load_cluster
from outlast._internal.lab.clusters.spec_refusal import spec_refusal
from outlast._internal.postgres.servers.hba import rule_error

RULES = """\
host all all 10.0.0.0/8 md5
host all all 10.0.0.0 255.0.0.0 md5  # a comment
host all all ::1/128 trust
host "my db",other +group,app all scram-sha-256
host all all .example.org reject
host all app, other samenet password
local replication all peer map=mine
host all all 10.0.0.0/8 ident
host all all 10.0.0.0/8 "md5"
host replication replicator <node_ip>/16 md5
host all all ${NETWORK}/24 md5
host all all 10.0.0.1 md5
host all all 10.0.0.0/33 md5
host all all 10.0.0.0/x md5
host all all 10.0.0.0 ffff:: md5
host all all 10.0.0.0/8,10.1.0.0/16 md5
host all all 10.0.0.0/8
host all all md5
host all all 10.0.0.0/8 MD5
host all all 10.0.0.0/8 peer
host all all 10.0.0.0/8 cert
host all all 10.0.0.0/8 md5 extra
host all all 10.0.0.0/8 md5 clientcert=verify-ca
host all all 10.0.0.0/8 md5 map=mine
host all all 10.0.0.0/8 ldap
local all all 127.0.0.1/32 trust
hosts all all 10.0.0.0/8 md5
""".splitlines()


def test_postgresql_agrees_on_which_rules_it_can_load(tmp_path: Path) -> None:
    with plain_servers(tmp_path) as servers:
        (tmp_path / "db1" / "pg_hba.conf").write_text("\n".join(RULES) + "\n")
        rows = servers.sql("SELECT line_number FROM pg_hba_file_rules WHERE auth_method IS NOT NULL")
    assert [rule for rule in RULES if rule_error(rule) is None] == [RULES[number - 1] for (number,) in rows]


@pytest.mark.parametrize(
    ("rules", "refusal"),
    [
        (["host all all <node_ip>/16 md5"], "cannot load the rule"),
        (["host all @admins all md5"], "the file admins does not exist"),
        (["host all all 0.0.0.0/0 reject"], "locks out the lab's role postgres"),
        (["host replication all samenet ident"], "locks out the lab's role replicator"),
        (["host all postgres all md5", "host all all all reject"], None),
        (["host all all 10.0.0.0/8 reject", "host all guest all reject"], None),
    ],
)
def test_a_cluster_is_refused_for_rules_that_keep_it_from_starting(
    rules: list[str], refusal: str | None
) -> None:
    found = spec_refusal(load_cluster("streaming", [f"postgresql.pg_hba={rules}"]))
    assert found is None if refusal is None else refusal in str(found)
