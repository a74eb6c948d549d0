"""The table of secrets that no output may show, and the table of ordinary lines that every output must keep."""

SECRET = "Zq7madeUp41x"
"""It is too short and too word-like to be recognised by its appearance."""

_FORMS = r"""
# PostgreSQL
password=§
STATEMENT:  ALTER ROLE app PASSWORD '§'
STATEMENT:  ALTER ROLE app PASSWORD 'it''s §'
STATEMENT:  ALTER ROLE app PASSWORD $$§$$
STATEMENT:  ALTER ROLE app PASSWORD $pw$two §$pw$ VALID UNTIL 'infinity'
STATEMENT:  ALTER ROLE app PASSWORD E'§'
STATEMENT:  ALTER ROLE app PASSWORD E'it\'s §'
STATEMENT:  ALTER ROLE app PASSWORD U&'§'
LOG:  statement: create user "app" with login encrypted password '§';
LOG:  statement: EXECUTE 'ALTER ROLE app PASSWORD ''§''';
CREATE USER MAPPING FOR app SERVER s OPTIONS (user 'app', password '§')
CREATE SUBSCRIPTION s CONNECTION 'host=db1 password=§ dbname=shop' PUBLICATION p
SELECT dblink_connect('host=db1 password = § user=app')
SELECT pgp_sym_encrypt(card, '§')
SELECT crypt('§', gen_salt('bf'))
SELECT set_config('app.jwt_secret', '§', false)
ALTER DATABASE shop SET app.jwt_secret TO '§'
LOG:  parameter "app.jwt_secret" changed to "§"
LOG:  parameter "primary_conninfo" changed to "user=repl password=§ host=db1"
LOG,00000,"parameter ""app.jwt_secret"" changed to ""§"" now",,,
primary_conninfo = 'user=repl password=''two §'' sslmode=prefer'
primary_conninfo = 'sslkey=/etc/a.key sslpassword=§'
ssl_passphrase_command = 'echo §'
host all all all ldap ldapbindpasswd="§" ldapport=389
host all all all radius radiussecrets="§"
DETAIL:  The failed archive command was: PGPASSWORD=§ psql -c select
rolpassword | SCRAM-SHA-256$4096:c2FsdA==$§:AAAA
echo 'db1:5432:*:repl:§' >> ~/.pgpass
*:*:*:postgres:§
postgres://app:§@db1/app
postgresql://app:p%40ss/§@db1:5432,db2:5432/app
postgresql://db1/app?user=app&password=§&sslmode=require
host=db1 oauth_client_secret=§
# Patroni and its stores
PATRONI_SUPERUSER_PASSWORD=§
PGPASSWORD_STANDBY=§
PATRONI_RESTAPI_KEYFILE_PASSWORD=§
DEBUG: {'username': 'repl', 'password': '§'}
superuser: {username: postgres, password: §}
auth: admin:§
token: §
curl -u admin:§ db1:8008/switchover
etcdctl --user root:§ get /service
etcdctl user add root:§
ETCDCTL_USER=root:§
CONSUL_HTTP_TOKEN=§
X-Consul-Token: §
consul agent -encrypt=§
encrypt = "§=="
# repmgr, pg_auto_failover and Pgpool-II
DEBUG: connecting to: "user=repmgr password=§ connect_timeout=2"
conninfo='host=db1 password=\'two §\' port=5432'
pg_autoctl create postgres --monitor postgres://autoctl_node:§@monitor/pg_auto_failover
pg_autoctl config set replication.password §
sr_check_password = '§'
health_check_password1 = '§'
wd_authkey = '§'
pg_md5 -m -f /etc/pgpool.conf -u app §
pg_enc -m -k /etc/pgpoolkey -u app §
# PgBouncer, HAProxy and keepalived
shop = host=db1 user=app password=§ pool_size=5
"app" "§"
stats auth admin:§
user admin insecure-password §
user admin password $6$saltsaltsalt$§
http-check send hdr Authorization "Basic §"
auth_pass §
# Backups
pgbackrest --repo1-cipher-pass=§ archive-push
repo1-cipher-pass=two §
repo1-s3-key=§
repo1-s3-key-secret=§
repo2-azure-key=§==
repo1-sftp-private-key-passphrase=§
PGBACKREST_REPO1_S3_TOKEN=§
AZURE_STORAGE_KEY=§ wal-g wal-push
AWS_SECRET_ACCESS_KEY=a/b+§ barman-cloud-wal-archive s3://backups db1
WALG_LIBSODIUM_KEY=§
{"WALG_PGP_KEY_PASSPHRASE": "two §"}
AZURE_STORAGE_SAS_TOKEN=sv=2022&sp=rw&sig=§
gpg --batch --passphrase § -c base.tar
openssl enc -aes-256-cbc -pass pass:§
sshpass -p § ssh db2
-----BEGIN OPENSSH PRIVATE KEY----- § -----END OPENSSH PRIVATE KEY-----
-----BEGIN PGP PRIVATE KEY BLOCK----- § -----END PGP PRIVATE KEY BLOCK-----
# Clouds and fencing
aws configure set aws_secret_access_key §
aws_session_token = §
{"SecretAccessKey":"§","Expiration":"soon"}
<SessionToken>§</SessionToken>
GET https://s3.invalid/wal?X-Amz-Expires=60&X-Amz-Signature=§
https://blob.invalid/wal?sp=r&sig=§%3D
AccountName=shop;AccountKey=§==;EndpointSuffix=example.net
az login --service-principal -u app -p §
mc alias set backups http://minio.invalid admin §
refreshed ya29.§
vault login hvs.§
docker login -u app -p § registry.invalid
kubectl create secret generic app --from-literal=password=§
{"name":"PGPASSWORD","value":"§"}
EnvVar{Name:PGPASSWORD,Value:§,ValueFrom:nil}
ipmitool -I lanplus -U admin -P § power off
fence_ipmilan -a bmc1 -l admin -p §
echo § | sudo -S systemctl stop patroni
echo postgres:§ | chpasswd
machine backup.invalid login app password §
curl https://hooks.slack.invalid/services/T0/B0/§
curl https://api.telegram.invalid/bot123456:§/sendMessage
# Applications
Authorization: Bearer §
Authorization: Basic §
{"Authorization": "Token §"}
Cookie: theme=dark; session=§
X-Api-Key: §
{"password": "§"}
{"password": "a\" §", "user": "app"}
can't connect with {"password": "%§"}
{"msg":"body {\"password\":\"§\"}"}
api_key=§
DBPASS=§
PASSWORD_REPL=§
STRIPE_KEY=§
HOST_KEY_PASSPHRASE=§
SECRET_KEY_BASE=§
jdbc:postgresql://db1/app?user=app&password=§
java -Dspring.datasource.password=§ -jar shop.jar
Host=db1;Username=app;Password=§;Database=shop
Driver=PostgreSQL;Uid=app;Pwd=§;
{Host:db1 User:app Password:§ Database:shop}
{:password=>"§"}
connect(user='app', password=b'two §')
Command '['sshpass', '-p', '§', 'ssh']' returned non-zero exit status 5
Command '['notify', '--token', '§']' timed out
<password>§</password>
<property name="hibernate.connection.password" value="two §"/>
[password] => two §
GET /login?next=user%3Dapp%26password%3D§
app:§@tcp(db1:3306)/shop
redis://:§@cache:6379
redis-cli -a § ping
mysql -uapp -p§ shop
SENTRY_DSN=https://§@sentry.invalid/4
session eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxIn0.§
"""

_FORMS_IN_LOGS = r"""
# Tables
| db.password | § |
|db.password|§|
| db.password | string | § |
| db.password | env | override | § |
 db.password     | §
db1  | 12:00:01 INFO  | 3 | db.password | two § | file |
│ api.token │ § │
| `PGPASSWORD` | `§` |
| Admin password | § |
<tr><td>db.password</td><td>§</td></tr>
[main] config db.password      §      (from the environment)
password......§
12:00:01 DEBUG com.zaxxer.hikari.HikariConfig - password........................"§"
Replication password . . . . : §
password: ...... §
client_secret ------ §
db.password -> §
db.password,§
# Encoded text
{"log":"LOG,00000,\"parameter \"\"app.jwt_secret\"\" changed to \"\"two §\"\"\",,,\n"}
{"log":"LOG,\"body {\"\"password\"\": \"\"§\"\"}\",,"}
{"log":"\"app\" \"§\"\n"}
{"msg":"ALTER ROLE app PASSWORD \u0027§\u0027"}
{"url":"postgres:\/\/app:§@db1\/shop"}
GET /connect?to=postgres%3A%2F%2Fapp%3A§%40db1 HTTP/1.1
postgres:/app:§@db1/shop: cannot read the file
# A file's line after other text
pgbouncer-1  | "app" "two §"
Jan 12 10:00:00 db1 start.sh[71]: "app" "two §"
/etc/pgbouncer/userlist.txt:2:"app" "two §"
INFO loaded "app" "§"
INFO loaded db1:5432:*:app:§
2026-01-12 10:00:00,123 INFO:   password: one two §
db1  | password = two §
# Comments in a stored file
; password §
; reporting login: rep / password §
pool_size = 5 ; the old password was §
port = 5432  # password §
# Patroni
INFO: Changed app.jwt_secret from 'old§' to '§'
# Several words without quotes
password: no more §
Host=db1;Username=app;Password=two §;Database=shop
cannot open "Host=db1;Password=two §"
Login(user=app, password=two §, port=5432)
superuser: {username: postgres, password: one two §}
{Host:db1 Password:two § Database:shop}
"""

_ORDINARY = r"""
FATAL:  password authentication failed for user "app"
DETAIL:  Connection matched pg_hba.conf line 5: "host all all all password"
DETAIL:  User "app" has no password assigned.
DETAIL:  User "app" does not have a valid SCRAM secret.
connection to server at "10.0.0.1", port 5432 failed: fe_sendauth: no password supplied
Password: psql: error: connection refused
WARNING: password file "/var/lib/postgresql/.pgpass" has group or world access
FATAL:  private key file "/etc/ssl/server.key" has group or world access
FATAL:  could not load private key file "server.key": key values mismatch
FATAL:  no pg_hba.conf entry for replication connection from host "10.0.0.2", user "repl", no encryption
LOG:  connection authenticated: identity="app" method=scram-sha-256 (/etc/pg_hba.conf:5)
LOG:  connection authorized: user=app database=shop
LOG:  parameter "password_encryption" changed to "md5"
ERROR:  duplicate key value violates unique constraint "orders_pkey"
DETAIL:  Key (id)=(42) already exists.
STATEMENT:  UPDATE users SET password = $1 WHERE key = 17
STATEMENT:  ALTER ROLE app PASSWORD NULL
ERROR:  requested WAL segment 00000001000000A2000000F3 has already been removed
password_encryption = 'scram-sha-256'
primary_conninfo = 'user=repl passfile=/tmp/pgpass sslkey=/etc/ssl/repl.key'
ssl_key_file = 'server.key'
ssl_passphrase_command = '/usr/bin/getpw %p'
krb_server_keyfile = 'FILE:/etc/krb5.keytab'
authentication_timeout = 1min
PGPASSFILE=/srv/pgpass
POSTGRES_PASSWORD_FILE=/run/secrets/db
POSTGRES_HOST_AUTH_METHOD=trust
ALLOW_EMPTY_PASSWORD=yes
PGPASSWORD=${DB_PASSWORD} psql -U app -p 5432
PWD=/var/lib/postgresql
pg_basebackup --no-password -h db1
initdb --auth=scram-sha-256 --pwfile=/tmp/pw
postgres://app@db1:5432/shop?sslmode=require
pgpass: /tmp/pgpass0
keyfile: /etc/patroni/api.key
bypass_api_service: true
INFO: promoted self to leader by acquiring session lock
etcd.EtcdKeyNotFound: Key not found : /service/shop/leader
etcdserver: invalid auth token
etcdserver: authentication failed, invalid user ID or password
{"peer":"http://10.0.0.1:2380","caller":"v3@v3.5.9/raft.go:77","key":"/service/shop/leader"}
--initial-cluster=a=http://10.0.0.1:2380,b=http://10.0.0.2:2380
pool_passwd = 'pool_passwd'
sr_check_password = ''
auth_type = scram-sha-256
auth_file = /etc/pgbouncer/userlist.txt
auth_query = SELECT usename, passwd FROM pg_shadow WHERE usename=$1
LOG C-0x55d0: shop/app@10.0.0.9:5432 login attempt: db=shop user=app tls=no
ERROR S-0x55d0: shop/app@10.0.0.1:5432 cannot do SCRAM authentication: wrong password type
WARNING server login failed: FATAL password authentication failed for user "app"
Server write/db1 is UP, reason: Layer7 check passed, code: 200
auth_type PASS
(VI_1) received an invalid passwd!
pgbackrest --repo1-cipher-pass=<redacted> --repo1-cipher-type=aes-256-cbc --repo1-s3-key-type=auto
WALG_PGP_KEY_PATH=/etc/wal-g/key.asc
GOOGLE_APPLICATION_CREDENTIALS=/etc/gcs.json
postgres@db2: Permission denied (publickey,password).
Host key verification failed.
sudo: a password is required
ssh -i /var/lib/postgresql/.ssh/id_ed25519 -p 22 db2
"""

_ORDINARY_IN_LOGS = r"""
db1  | FATAL:  password authentication failed for user "app"
| 12:00:01 | password authentication failed | db1 |
| password_encryption | scram-sha-256 |
| db.password |        | default |
password | text | not null
token_api_1  | ready
secrets-1  | 2026-01-01T12:00:00Z started
cat /etc/passwd | grep postgres
echo $PGPASSWORD | md5sum
Checking password...... ok
wrong password... retrying
; password authentication uses scram-sha-256
# the password is in /etc/pgbouncer/userlist.txt
#password_encryption = scram-sha-256	# scram-sha-256 or md5
#7 0.412 importing key ACCC4CF8
password........................<masked>
Permission denied (publickey,password,keyboard-interactive).
host  all  all  10.0.0.0/8  password  clientcert=verify-ca
Error: secret "shop-superuser" not found
DETAIL:  Token "x" is invalid.
Truncating auth_pass to 8 characters
Access denied for user 'app' (using password: YES)
10.0.0.9 - - "GET /a%20b HTTP/1.1" 200 3 "-" "curl/8.0"
db1  ssssssssssssssssssssssssssssssPPPPPPPPPPPPPPPPPPPPPPPPPPPPPPPPPP
renaming "orders" "orders_old"
INFO fd00:5432:a:b:c:d:e:f is up
ERROR: failed to refresh token: connection refused
INFO: DatabaseSystemIsStartingUp
INFO: 00000001000000A2000000F3
container 9f86d081884c7d659a2feaa0c55ad0159f86d081884c7d659a2feaa0c55ad015
{"log":"FATAL,28P01,\"password authentication failed for user \"\"app\"\"\",,\"\"\n"}
request=9f86d081884c7d659a2feaa0c55ad015 trace=kD93hfLq0Zp2Xw81Bv user=app key=leader
"""


def _with_secret(forms: str) -> list[str]:
    return [form.replace("§", SECRET) for form in forms.strip().splitlines() if not form.startswith("#")]


WITH_SECRET_IN_FILES = _with_secret(_FORMS)
WITH_SECRET = WITH_SECRET_IN_FILES + _with_secret(_FORMS_IN_LOGS)
ORDINARY = _ORDINARY.strip().splitlines()
ORDINARY_IN_LOGS = _ORDINARY_IN_LOGS.strip().splitlines()
"""Lines that a log keeps, although the same words would be a secret in a configuration file."""
