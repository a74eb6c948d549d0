"""Collected files keep their meaning and lose their secrets."""

from __future__ import annotations

import base64
import hashlib
import hmac
import re

import pytest

from outlast.plugins._stack.collect.passwords import Passwords


def replaced(files: dict[str, str]) -> list[str]:
    passwords = Passwords(files.items())
    return [passwords.replaced(path, text) for path, text in files.items()]


@pytest.mark.parametrize("secret", ["postgres", "S3cr3t-value"])
@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("p.yml", "superuser: {username: postgres, password: <>}\n"),
        ("p.yml", "a:\n  password: '<>'  # note\nrestapi:\n  auth: admin:<>\n"),
        ("p.yml", "x: &pw <>\na:\n  password: *pw\n# password: <>\n"),
        ("p.yml", '{"primary_conninfo": "user=postgres password=<> port=1"}'),
        (".pgpass", "*:5432:*:postgres:<>\n"),
        (".pcppass", "*:9898:postgres:<>\n"),
        ("users", '"postgres" "<>"\n'),
        ("pool_passwd", "postgres:TEXT<>\n"),
        ("pgpool.conf", "sr_check_password = '<>'\nwd_authkey = '<>'\nrecovery_password = 'TEXT<>'\n"),
        ("repmgr.conf", "conninfo='user=postgres password=<>'\n"),
        ("haproxy.cfg", "stats auth admin:<>\nuser postgres insecure-password <>\n"),
        ("keepalived.conf", "auth_type PASS\nauth_pass <>\n"),
        ("postgresql.conf", "ssl_passphrase_command = 'echo <>'\n"),
        ("consul.hcl", 'encrypt = "<>"\n'),
        ("pgbackrest.conf", "repo1-cipher-pass=<>\nrepo1-s3-key-secret=<>\n"),
        ("a.service", 'Environment="PGPASSWORD=<>"\n'),
        ("a.sh", "#!/bin/sh\npsql -c \"ALTER USER postgres PASSWORD '<>'\"\nPGPASSWORD=<>; curl -u a:<> x\n"),
        ("a.sh", '#!/bin/sh\nP="${DB_PASSWORD:-<>}"\npsql postgresql://postgres:<>@db1/x\n'),
        ("a.sh", "#!/bin/sh\necho '*:*:*:postgres:<>' > ~/.pgpass\n"),
        ("db.pw", "<>\n"),
    ],
)
def test_a_password_gets_the_same_replacement_in_every_format(path: str, text: str, secret: str) -> None:
    first, second = replaced({"env": f"PGPASSWORD={secret}", path: text.replace("<>", secret)})
    assert secret not in first
    assert second == text.replace("<>", first.removeprefix("PGPASSWORD="))


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("v.yml", "trigger-key: /service/shop/leader\nkey: /etc/a.key\npgpass: /tmp/pgpass\npassword: ''\n"),
        (
            "pgpool.conf",
            "pool_passwd = 'pool_passwd'\nsr_check_password = ''  # the user's\nssl_key = 'a.key'\n",
        ),
        ("postgresql.conf", "password_encryption = scram-sha-256\n"),
        ("etcd", "ETCD_INITIAL_CLUSTER_TOKEN=shop-1\nURLS=http://a:2380,http://b:2380\n"),
        (
            "a.sh",
            '#!/bin/sh\nPGPASSWORD="$1" psql -c "ALTER USER a PASSWORD \'$PW\'"\nSIG=TERM\nSSH_KEY=~/.ssh/id\n',
        ),
        ("a.sh", '#!/bin/sh\ncurl -u "$U:$P" x\nread -p "Password: " x\npsql --no-password postgres\n'),
        ("a.py", "connect(password=args.password)\n"),
        ("pgpool_node_id", "0\n"),
        ("primary", "192.0.2.11\n"),
        ("zoo.cfg", "server.1=db1:2888:3888:participant\n"),
        ("sysctl.conf", "net.ipv4.ip_nonlocal_bind=1\n"),
    ],
)
def test_other_settings_are_unchanged(path: str, text: str) -> None:
    assert replaced({path: text}) == [text]


def test_escaped_forms_agree_and_a_wrong_password_stays_wrong() -> None:
    files = {"p.yml": "password: a:b'c d", ".pgpass": r"*:*:*:u:a\:b'c d", "sql": "PASSWORD 'a:b''c d'"}
    files |= {"url": "x postgres://u:a%3Ab%27c%20d@h", "wrong.yml": "password: a:b'c e"}
    *same, wrong = (re.findall(r"pw\w{30}", text)[0] for text in replaced(files))
    assert len(set(same)) == 1
    assert wrong not in same


def test_hashes_follow_their_password() -> None:
    def md5(text: str) -> str:
        return hashlib.md5(text.encode(), usedforsecurity=False).hexdigest()

    key = hmac.digest(hashlib.pbkdf2_hmac("sha256", b"old-1", b"salt", 4096), b"Server Key", "sha256")
    scram = f"SCRAM-SHA-256$4096:c2FsdA==$AAAA:{base64.b64encode(key).decode()}"
    users = f'"a" "md5{md5("old-1a")}"\n"b" "{scram}"\n'
    new, pcp, users = replaced({"db.pw": "old-1", "pcp.conf": f"a:{md5('old-1')}", "userlist.txt": users})
    assert pcp == f"a:{md5(new)}"
    assert users == f'"a" "md5{md5(new + "a")}"\n"b" "{new}"\n'
