"""Collected files keep their meaning and lose their secrets."""

from __future__ import annotations

import base64
import hashlib
import hmac
import re

import pytest

from outlast._internal.deployment.collect.passwords import Passwords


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
        ("etcd", "ETCD_INITIAL_CLUSTER_STATE=new\nURLS=http://a:2380,http://b:2380\n"),
        (
            "a.sh",
            '#!/bin/sh\nPGPASSWORD="$1" psql -c "ALTER USER a PASSWORD \'$PW\'"\nSIG=TERM\nSSH_KEY=~/.ssh/id\n',
        ),
        ("a.sh", '#!/bin/sh\ncurl -u "$U:$P" x\nread -p "Password: " x\npsql --no-password postgres\n'),
        ("a.py", "connect(password=args.password)\n"),
        ("pgpool_node_id", "0\n"),
        (".pgpass", "*:*:*:postgres:"),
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


SECRETS_IN_SCRIPTS = r"""
REPLICATIONPASS=«abcdefg»
PASSREPL=«Zebra12x»
PASSWORDS=(«Zebra12x» «Yak34zzz»)
local dbPassword2='«it is»' x=1
readonly PASS_DB_USER=«Zebra12x»
: "${REPLPW:=«zebra»}"
PGPASSWORD=«a\ b\&c» psql -p 5432
PW='«it'\''s»'
PW='«$ecret1»'
export PGPASSWORD='«$ecret1»'
PW=$'«Zebra12x»'
PW="«Zebra\$12x»"
PW=«/Zebra12x»
PW=«/zebra»
SECRET_KEY_BASE=«zebra»
KEY=«Zebra12x»
AUTH="admin:«zebra»"
API_USER=admin:«Zebra12x»
ETCDCTL_USER="root:«root»"
IPMI="ipmitool -I lanplus -U admin -P «zebra»"
OPTS="-U admin -P «Zebra12x»"
/usr/bin/ipmitool -H "$h" -P"«zebra»" power off
ssh db2 "ipmitool -P «zebra» power off" && echo "done"
state=$(ipmitool -H x -P «zebra»)
/usr/sbin/fence_ilo4 -a x -l a --passwd «zebra» -o off
echo -e "ipaddr=x\nlogin=a\npasswd=«zebra»\naction=off" | fence_ipmilan
sshpass -p'«ze bra»' ssh -p 22 db2
SSHPASS=«zebra» sshpass -e ssh -p 2222 db2
mysqldump -u a -p'«ze bra»' db
etcdctl --user=root:«zebra» get /
etcdctl --user root --password «zebra» get /
redis-cli --pass «zebra» ping
redis-cli -u redis://:«zebra»@cache:6379 ping
wget --password=«zebra» --user=a http://x/
curl -b "session=«zebra»" http://x/
curl -sSu admin:«zebra» http://x/
curl --user "admin:«ze bra»" http://x/
curl -d "user=a&password=«zebra»&x=1" http://x/
curl -d "{\"password\": \"«zebra»\", \"a\": 1}" http://x/
curl -H "Authorization: Token «0123abcd4567»" http://x/
curl -H "Authorization: GenieKey «eb243592-faa2-4ba2-a551-1afdf565c889»" http://x/
curl -H "X-Api-Key: «zebra»" http://x/
curl "https://api.telegram.org/bot«123456:AAzebraaaaaaaaaaaaaaaaaaaaaaaaaaa»/sendMessage?chat_id=1"
curl https://chat.example.org/bot«123456:Zebra8x»/sendMessage
curl https://hooks.slack.com/services/«T0AAA1BBB»/«B0CCC2DDD»/«XXXXXXXXXXXXXXXXXXXXXXXX»
curl https://hooks.slack.com/services/T000/B000/«Zebra12x»
curl https://discord.com/api/webhooks/«123456789012345678»/«Zebra12x_aa-bb»
curl https://mm.example.org/hooks/«xq8ydk3mstrpzbfw7ihe4gcuna»
curl "https://prod.logic.azure.com/workflows/x/invoke?sp=1&sig=«Zebra12x»"
curl "https://x.example.org/a?access_token=«zebra»"
echo '«ze bra»' | sudo -u root -S true
echo -n «zebra»|sudo -kS true
printf '«zebra»\n' | sudo -S true
echo -e "«zebra»\n«zebra»" | passwd postgres
echo «zebra» | passwd --stdin postgres
chpasswd <<< 'postgres:«zebra»'
echo "$USER:«zebra»" | sudo chpasswd
echo «Zebra12x» > /etc/patroni/repl.password
psql -c "ALTER ROLE a WITH ENCRYPTED PASSWORD '«zebra»'"
psql "host=a password=«zebra» port=5432"
vault login «s.Zk3jd8Hs7Ka0Lq2Wm5Xn9Bv1»
aws configure set aws_secret_access_key «Zebra12x»
htpasswd -b /etc/x admin «Zebra12x»
az storage blob list --account-key «Zebra12x+/==»
gpg --batch --passphrase «zebra» -c a
X=«kD93hfLq0Zp2»
Y="«9f86d081884c7d659a2feaa0c55ad015»"
# PGPASSWORD=«zebra» psql
# password for the BMC: «Zebra12x»
# old pw «Zebra12x»
true # password is "«zebra»"
# admin password: «zebra»
racadm -r db1 -u root -p «zebra» serveraction powerdown
sudo -S true <<< "«zebra»"
# the old password was «Summer2021!»
curl https://hc-ping.com/«5b1f0c9e-3d7a-4e62-9a41-c08d7f2e6b13»/fail
curl https://a.webhook.office.com/webhookb2/«a1b2c3d4-1111-4222-8333-944455556666»@x/IncomingWebhook/y
DBPASS=«zebra»; PASSWORD_REPL=«yak»
C="AccountName=shop;AccountKey=«Zm9v+/A==»;EndpointSuffix=example.net"
"""
"""Each line is a script. Its secrets are between « and »."""
NO_SECRETS_IN_SCRIPTS = r"""
ssh -p 22 db1; psql -p 5432 -U postgres -P pager=off; mkdir -p /a/b1; cp -p a1 b2
sshpass -f /etc/pw ssh -p 22 db2
sshpass -p "$PW" ssh -p 2222 db2
mysql -p -P 3306 shop
fence_ipmilan -P -a db1 -S /usr/bin/getpw
ipmitool -p 623 -f /etc/ipmi.pw power off
PGPASSFILE=/srv/Shop/pgpass; PASSWORD_FILE=pw1; PGPASS=/pgdata/.pgpass
BYPASS=always; PASSED=all; pass=$((pass+1)); PASSIVE_NODE=dbnode02
LEADER_KEY=/service/Shop1/leader; KEY="$SCOPE/leader"; ETCD_KEY=service/shop/leader; LOCK_KEY=1234567
SSH_KEY=id_ed25519; KEYS=authorized_keys; KEY_NAME=ProdKey2021; KEY=synchronous_standby_names
SECRET_ID=prod/db/password; SECRET_NAME=pg-prod-01; TOKEN_URL=https://a/b
SHA256=9f86d081884c7d659a2feaa0c55ad0159f86d081884c7d659a2feaa0c55ad015
EIP=eipalloc-0a1b2c3d4e5f67890; DB2=shop.c9akciq32x1b.eu-west-1.rds.amazonaws.com; IF=enx0a1b2c3d4e5f
RUN_USER=postgres:postgres
chown postgres:postgres x
docker run -u 999:999 -p 80:80 x
docker run --user postgres:postgres x
echo "Wrong password: try again"; read -p "Password: " x; echo "y"
echo "Enter password:" ; echo "token: $T"; logger "password=***"
echo "select 1" | su postgres -c psql
echo "$line" | sudo tee -a /etc/passwd
echo b | sudo ssh -S none x
echo "$PW" | sudo -S true
PGPASSWORD=$(cat /etc/pw) psql --password shop
PW=`cat /etc/pw`; PW="${PW:?missing}"; PW=${1}; TOKEN="Bearer $T"; AUTH="$U:$P"; AUTH="admin:$P"
AUTH=trust; AUTH_METHOD=md5; initdb --auth=scram-sha-256 --pwfile pw1 --auth-local peer
[ "$PASS" = "ok" ] && curl -s https://hooks.slack.com/services/$HOOK
curl https://hooks.example.org/failover-notification/db1
curl http://db1:8008/healthcheck/replica_status
curl http://169.example.org/latest/api/token -H "X-aws-ec2-metadata-token-ttl-seconds: 21600"
sort --key=2,2n; apt-key list; curl --key client1.p12 x
echo 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl a@b' >> k
TS=$(date +%Y%m%dT%H%M%S); V6=fd00:1a2b:3c4d:5e6f:7a8b:9c0d:1e2f:3a4b; WAL=00000001000000A2000000F3
# The password is stored in pg_authid as SCRAM-SHA-256; the key is 2048-bit.
# Password: the one of the replication user
PASSWORD_PROMPT="Enter it"; USE_PASSWORD=yes; MAX_PASSES=10; GET_PASSWORD=get_password_from_vault.sh
"""


def assert_only_marked_text_is_replaced(path: str, marked: str) -> None:
    (text,) = replaced({path: re.sub("[«»]", "", marked)})
    assert re.sub("pw[0-9a-f]{30}", "«»", text) == re.sub("(?s)«.*?»", "«»", marked)


@pytest.mark.parametrize(
    "line", SECRETS_IN_SCRIPTS.strip().splitlines() + NO_SECRETS_IN_SCRIPTS.strip().splitlines()
)
def test_a_script_loses_its_secrets_and_nothing_else(line: str) -> None:
    assert_only_marked_text_is_replaced("a.sh", f"#!/bin/bash\n{line}\n")


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("p.yml", "passwords:\n  app: «zebra»\n"),
        ("p.yml", "a: {password: «ze bra», username: x}\n"),
        ("p.yml", "password: «/zebra»\n"),
        ("p.yml", "password: «pa$SWORD»\ntoken: ${TOKEN}\n"),
        ("p.yml", "password: «123456»\n"),
        ("p.yml", "password: !!str «123456»\n"),
        ("p.yml", "password: «>\n  zebra\n  yak»\n"),
        ("p.yml", "consul: {token: «zebra»}\n"),
        ("p.yml", 'auth_data: {digest: "pg:«zebra»"}\n'),
        (
            "p.yml",
            "bypass_api_service: true\npassword_encryption: md5\npassfile: pw1\ntrigger-key: Shop1Leader\n",
        ),
        ("p.yml", "authentication:\n  superuser:\n    username: Pg1Admin\n    sslkey: client1.der\n"),
        ("p.yml", "initdb:\n- auth-host: md5\n- auth: peer\nset_acls:\n  digest:principal1: [ALL]\n"),
        ("p.yml", "- host all all 0.0.0.0/0 password\n- local all all password clientcert=1\n"),
        ("p.yml", "manager-type: hetzner\ntrigger-value: PgNode01x\n"),
        ("a.conf", "repo1-s3-key=«zebra»\n"),
        (
            "a.conf",
            "repo1-gcs-key=/keys/Gcs.json\nrepo1-gcs-key-type=service\nrepo1-cipher-type=aes-256-cbc\n",
        ),
        ("a.conf", "conninfo = host=a password=«zebra» dbname=b\n"),
        ("a.conf", "shop = host=a password=«zebra» auth_user=b\n"),
        ("a.conf", "password = «ze bra»\n"),
        ("a.conf", "backend_password12 = '«ze bra»' # x\n"),
        (
            "a.conf",
            "ssl_passphrase_command = '/bin/getpw %p'\nssl_ciphers = 'ECDHE-RSA-AES256-GCM-SHA384:HIGH'\n",
        ),
        ("a.conf", "auth_query = SELECT usename, passwd FROM pg_shadow WHERE usename=$1\nauth_user = pgb1\n"),
        ("a.conf", "archive_command = 'sshpass -p «zebra» scp -p %p a:/b/%f'\n"),
        ("a.conf", "primary_conninfo = 'user=a password=''«ze bra»'' passfile=''/x/.pgpass'''\n"),
        ("a.conf", "password_required = 5min\nwd_lifecheck_password = ''\nwd_lifecheck_user = 'nobody'\n"),
        ("a.conf", "requirepass «zebra»\n"),
        ("a.conf", "host all all all password # x\n"),
        (
            "a.service",
            "Environment=A=1 \"DB_PASS=«ze bra»\" 'PW=«a b c»'\n"
            "PassEnvironment=HOME\n"
            "LoadCredential=pw:/etc/pw\n"
            "ExecStart=/bin/x --token «zebra» -p %p\n"
            "KeyringMode=shared\n",
        ),
        ("/etc/wal-g.d/env/AWS_SECRET_ACCESS_KEY", "«/Zebra/12x»\n"),
        ("/etc/wal-g.d/env/WALG_S3_PREFIX", "s3://a/b\n"),
        ("/etc/wal-g.d/env/WALG_PGP_KEY_PASSPHRASE", "«ze bra»\n"),
        ("/etc/default/x", "DB_PASS=«ze bra»\nOPTS=-a\n"),
        ("/etc/cron.d/x", "* * * * * postgres PGPASSWORD=«zebra» psql -p 5432\n"),
        (
            "a.py",
            'run(["ipmitool", "-U", "a", "-P", "«zebra»"])\n'
            'c = {"password": "«zebra»", "key": "leader"}\n'
            'x = d.get("password", "")\n'
            'for key in ("password", "user"): pass\n',
        ),
        (
            "auth_query.sql",
            "CREATE FUNCTION f(p text, OUT username text, OUT password text) AS $$ "
            "SELECT usename, passwd FROM pg_shadow $$",
        ),
        ("/etc/sudoers.d/pg", "postgres ALL = NOPASSWD: FENCE, PASSWD: ALL\n"),
        ("pgbouncer.ini", ";; user= password= auth_user=\n"),
        ("pgbackrest.conf", "repo2-cipher-pass=«my own #phrase»\nrepo3-azure-key=«/Zebra12x/abcdefgh==»\n"),
    ],
)
def test_a_file_loses_its_secrets_and_nothing_else(path: str, text: str) -> None:
    assert_only_marked_text_is_replaced(path, text)


def test_a_password_is_replaced_where_nothing_marks_it() -> None:
    script, settings = replaced({"a.sh": "notify Zebra12x Zebra12xy", "p.yml": "password: Zebra12x"})
    assert script == f"notify {settings.removeprefix('password: ')} Zebra12xy"


def test_a_user_keeps_a_name_that_is_also_a_password() -> None:
    text = "username: replicator01\npassword: replicator01\n"
    passwords = Passwords([("p.yml", text)])
    assert re.fullmatch(r"username: replicator01\npassword: pw\w{30}\n", passwords.replaced("p.yml", text))
    assert "also a plain word" in passwords.notes.pop()


def test_a_guess_in_a_comment_does_not_change_other_files() -> None:
    assert (
        replaced({"a.sh": "# the login is dbadmin01", "b.sh": "ssh dbadmin01@db2"})[1] == "ssh dbadmin01@db2"
    )


def test_etcds_cluster_token_is_replaced_but_not_a_scope_of_the_same_name() -> None:
    etcd, patroni = replaced({"etcd": "ETCD_INITIAL_CLUSTER_TOKEN=shop-1\n", "p.yml": "scope: shop-1\n"})
    assert "shop-1" not in etcd and patroni == "scope: shop-1\n"


def test_a_token_in_the_place_of_a_urls_user_is_replaced() -> None:
    (unit,) = replaced({"a.service": 'Environment="SENTRY_DSN=https://CanarySentry12@sentry.invalid/4"\n'})
    assert "Canary" not in unit and unit.endswith('@sentry.invalid/4"\n')


@pytest.mark.parametrize(
    ("path", "marked"),
    [
        ("keepalived.conf", 'auth_pass "«abc defgh»"\n'),
        ("haproxy.cfg", 'stats auth "admin:«abc defgh»"\n'),
        ("haproxy.cfg", "stats auth admin:'«abc defgh»'\n"),
        ("haproxy.cfg", 'user admin insecure-password "«abc defgh»" groups all\n'),
        (".netrc", 'machine a login b password "«abc defgh»"\n'),
        ("a.sh", "#!/bin/sh\nhtpasswd -b users admin '«abc defgh»'\n"),
    ],
)
def test_a_quoted_password_is_replaced_beyond_its_first_space(path: str, marked: str) -> None:
    assert_only_marked_text_is_replaced(path, marked)


@pytest.mark.parametrize(("name", "line"), [("userlist.txt", '"app" "md5{}"\n'), ("pcp.conf", "app:{}\n")])
def test_different_md5_hashes_of_one_user_stay_different(name: str, line: str) -> None:
    hashes = {"db1": "1a" * 16, "db2": "2b" * 16, "db3": "1a" * 16}
    first, other, same = replaced({f"{host}/{name}": line.format(md5) for host, md5 in hashes.items()})
    assert first == same != other


def test_a_password_in_pg_autoctl_cfg_runs_to_the_end_of_its_line():
    files = [
        ("/pg_autoctl.cfg", "[replication]\npassword = Canary #1 ;2\n"),
        ("/.pgpass", "*:*:*:*:Canary #1 ;2\n"),
    ]
    passwords = Passwords(files)
    config, passfile = (passwords.replaced(*file) for file in files)
    assert "Canary" not in config
    assert config.partition(" = ")[2] == passfile.rpartition(":")[2]
