"""Small clusters in each topology, and helpers that apply the review's corrections to them as a user would."""

import re
import shutil
from pathlib import Path

import yaml

from outlast._internal.review.files import review_files

STACKS = Path(__file__).parent / "stacks"
HOSTS = {"two": ("db1", "db2"), "witness": ("db1", "db2", "witness"), "three": ("db1", "db2", "db3")}
STOP_COMMAND = "sudo systemctl stop postgresql@15-main"
_SERVER = "etc/postgresql/15/main"
_REPMGR_HOST = {
    "etc/systemd/system-preset/50-stack.preset": "enable postgresql.service\nenable repmgrd.service\n",
    "etc/sudoers.d/postgres": "postgres ALL=(root) NOPASSWD: /usr/bin/systemctl stop postgresql@15-main\n",
    "etc/repmgr.conf": """\
node_id={number}
node_name='{name}'
conninfo='host={name} user=repmgr dbname=repmgr connect_timeout=2'
data_directory='/var/lib/postgresql/15/main'
pg_bindir='/usr/lib/postgresql/15/bin'
failover=automatic
reconnect_attempts=4
reconnect_interval=4
promote_command='repmgr -f /etc/repmgr.conf standby promote'
follow_command='repmgr -f /etc/repmgr.conf standby follow --upstream-node-id=%n'
""",
    f"{_SERVER}/postgresql.conf": f"""\
data_directory = '/var/lib/postgresql/15/main'
hba_file = '/{_SERVER}/pg_hba.conf'
external_pid_file = '/var/run/postgresql/15-main.pid'
listen_addresses = '*'
wal_log_hints = on
wal_keep_size = 256MB
shared_preload_libraries = 'repmgr'
""",
    f"{_SERVER}/start.conf": "manual\n",  # or a former primary would boot as a second one
    f"{_SERVER}/pg_hba.conf": (
        "local all postgres peer\nhost repmgr,replication repmgr 192.0.2.0/24 trust\n"
        "host all all 192.0.2.0/24 scram-sha-256\n"
    ),
}
_ASSIGNMENT = re.compile(r"\b(it|ttl|[a-z]+(?:[_.][a-z]+)+) to (a command|a few seconds|'[^']*'|\w+)")
_CHOICES = {"a command": f"'{STOP_COMMAND}'", "a few seconds": "3"}
"""The values to use where a correction leaves the choice to the user."""
_PARAMETERS = ("wal_", "synchronous_", "tcp_")
"""The prefixes of the settings that belong in postgresql.conf."""


def write_cluster(directory, manager, topology, settings=None):
    """Write the files of a cluster, with some further settings, and return the directory."""
    directory.mkdir(parents=True, exist_ok=True)
    writers = {"patroni": _write_patroni, "repmgr": _write_repmgr, "pgpool": _write_pgpool}
    writers[manager](directory, HOSTS[topology])
    change(directory, settings or {})
    return directory


def _write_patroni(directory, hosts):
    node = (STACKS / "patroni-loose/patroni.yml").read_text()
    haproxy = (STACKS / "patroni-loose/haproxy.cfg").read_text().partition("    server ")[0]
    for number, name in enumerate(hosts, 11):
        (directory / f"{name}.yml").write_text(node.replace("db1", name).replace(".0.11", f".0.{number}"))
        haproxy += f"    server {name} 10.30.0.{number}:5432 check port 8008\n"
    (directory / "haproxy.cfg").write_text(haproxy)


def _write_repmgr(directory, hosts):
    (directory / "hosts").write_text("".join(f"192.0.2.{n} {name}\n" for n, name in enumerate(hosts, 11)))
    for number, name in enumerate(hosts, 1):
        for file, text in _REPMGR_HOST.items():
            path = directory / name / file
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text.format(number=number, name=name))


def _write_pgpool(directory, hosts):
    assert hosts == HOSTS["three"], "its watchdog needs three hosts"
    shutil.copytree(STACKS / "pgpool-ssh", directory, dirs_exist_ok=True)


def change(directory, settings):
    """Give every node these settings, each in the file to which it belongs."""
    for name, value in settings.items():
        for path in directory.glob("db?.yml"):
            node = yaml.safe_load(path.read_text())
            if name == "watchdog.mode":
                node["watchdog"] = {"mode": value}
            else:
                node["bootstrap"]["dcs"][name] = yaml.safe_load(value)
            path.write_text(yaml.safe_dump(node, sort_keys=False))
        files = ["postgresql.conf"] if name.startswith(_PARAMETERS) else ["repmgr.conf", "pgpool.conf"]
        for path in (path for file in files for path in directory.rglob(file)):
            kept = re.sub(rf"(?m)^{name} *=.*\n", "", path.read_text())
            path.write_text(f"{kept}{name} = {value}\n")


def findings(directory):
    """Return one finding of the review for each rule."""
    return {item.rule: item for item in review_files([str(directory)])}


def printed_settings(item):
    """Return the settings that a correction tells the user to make. "It" is the setting that the summary names."""
    subject = item.summary.split()[0]
    stated = _ASSIGNMENT.findall(item.correction)
    return {subject if name == "it" else name: _CHOICES.get(value, value) for name, value in stated}


def follow(directory, rule):
    """Apply the correction of a rule as the review prints it."""
    item = findings(directory)[rule]
    settings = printed_settings(item)
    assert settings, item.correction
    change(directory, settings)


CORRECTIONS = (
    # The manager, the rule, the settings that make the review report it, and the topologies in which it applies.
    ("repmgr", "repmgr-no-fencing", {}, ("witness", "three")),
    ("repmgr", "repmgr-no-consensus", {}, ("witness", "three")),
    ("repmgr", "repmgr-hasty", {"reconnect_attempts": "1"}, ("two", "witness", "three")),
    ("repmgr", "asynchronous", {}, ("three",)),
    ("patroni", "patroni-asynchronous", {}, ("two", "three")),
    ("patroni", "patroni-strict-alone", {"synchronous_mode_strict": "true"}, ("two", "three")),
    ("patroni", "patroni-not-strict", {"synchronous_mode": "true"}, ("three",)),
    ("patroni", "patroni-quorum", {"synchronous_mode": "quorum"}, ("two", "three")),
    ("patroni", "patroni-no-failsafe", {}, ("two", "three")),
    ("patroni", "patroni-watchdog", {}, ("two", "three")),
    ("patroni", "patroni-long-ttl", {"ttl": "60"}, ("two", "three")),
    ("pgpool", "pgpool-no-health-check", {"health_check_period": "0"}, ("three",)),
    ("pgpool", "pgpool-no-retries", {"health_check_max_retries": "0"}, ("three",)),
    ("pgpool", "pgpool-no-timeout", {"health_check_timeout": "0"}, ("three",)),
    ("pgpool", "pgpool-hasty-failover", {}, ("three",)),
    ("pgpool", "pgpool-no-quorum", {"failover_when_quorum_exists": "off"}, ("three",)),
    ("pgpool", "pgpool-no-consensus", {"failover_require_consensus": "off"}, ("three",)),
)
"""The corrections that change when, or whether, a cluster fails over or stops writes."""

EACH_CORRECTION = {
    f"{rule}-{topology}": (manager, topology, rule, given)
    for manager, rule, given, topologies in CORRECTIONS
    for topology in topologies
}
