"""Commands that only read files open no network connection and resolve no name, nor do their child processes."""

import json
import shlex
import subprocess
import sys

from checkout import CHECKOUT
from pages import partition_history
from sound_files import PGPOOL, POOLED, REPMGR, edited, write

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.results.history.store import RunDocument, save_run

IMPORTS = CHECKOUT / "examples/imports"
# The audit hook sees Python's own calls. The kernel counts those of libraries and other programs, which all fail for
# lack of a route in the new network namespace.
WATCHER = """
import contextlib, io, json, subprocess, sys
from outlast._internal.frontends.cli.main import run

calls = []
def audit(event, arguments):
    resolves = event.startswith("socket.get") and event != "socket.gethostname"
    if resolves or event == "socket.connect" and arguments[0].family != 1:
        calls.append(event)
def attempts():
    names, values = map(str.split, open("/proc/net/snmp").readlines()[:2])
    return len(calls) + sum(int(values[names.index(name)]) for name in ("OutRequests", "OutNoRoutes"))

sys.addaudithook(audit)
for arguments in json.load(sys.stdin):
    before = attempts()
    with contextlib.redirect_stdout(io.StringIO()):
        code = (subprocess.call if arguments[0] == "bash" else run)(arguments)
    print(json.dumps([code, attempts() > before]))
"""
ADDRESSES = """
system: patroni
services: [{name: haproxy, kind: haproxy}, {name: pgbouncer, kind: pgbouncer}]
patroni:
  etcd3: {hosts: "store.invalid:2379"}
  restapi: {listen: "api.invalid:8008"}
  postgresql: {listen: "db.invalid:5432"}
  standby_cluster: {host: other.invalid, port: 5432}
postgresql: {pg_hba: [host all all client.invalid md5]}
"""
STORES = {
    "consul": {"host": "127.0.0.1:9"},
    "etcd": {"hosts": "store.invalid:2379"},
    "zookeeper": {"hosts": ["store.invalid:2181"]},
    "raft": {"partner_addrs": ["store.invalid:2222"]},
}


def watched(directory, commands):
    """Return each command's exit code, and whether it used the network."""
    done = subprocess.run(
        ["unshare", "--map-root-user", "--net", sys.executable, "-c", WATCHER],
        input=json.dumps([shlex.split(command) for command in commands]),
        cwd=directory,
        capture_output=True,
        text=True,
        timeout=scaled(200),
    )
    print(done.stderr)
    return dict(zip(commands, map(json.loads, done.stdout.splitlines()), strict=True))


def test_a_connection_of_a_library_or_a_child_process_is_noticed(tmp_path):
    found = watched(tmp_path, ["bash -c ': </dev/tcp/127.0.0.1/9'", "status --dsn hostaddr=127.0.0.1"])
    assert [used for _, used in found.values()] == [True, True]


def test_commands_that_read_files_stay_offline(tmp_path):
    (tmp_path / "addresses.yaml").write_text(ADDRESSES)
    save_run(
        tmp_path / "run",
        partition_history(),
        RunDocument("d", "patroni", "fast", 1, "", "20260101T000000Z", "pass"),
    )
    commands = ["validate addresses.yaml", "export config addresses.yaml --out addresses"]
    for name, files in {"pooled": POOLED, "repmgr": REPMGR, "pgpool": PGPOOL}.items():
        write(tmp_path / name, edited(files, "192.0.2.12", "pg2.invalid"))
        commands += [f"import ./{name} -o {name}.yaml", f"validate {name}.yaml"]
    others = (
        "autobase",
        "compose",
        "helm/pgo.yaml",
        "helm/postgresql-ha.yaml",
        "operator.yaml",
        "pigsty.yml",
    )
    commands += [f"import {IMPORTS / name}" for name in others]
    commands += [
        *(
            "export config pooled.yaml --out config",
            "export compose patroni --out compose",
            "export schema cluster",
        ),
        *("report ./run --html run.html --junit run.xml", "export ./run --format json", "check ./run"),
        *(
            "dashboards boards",
            "examples",
            "validate examples/drill.yaml",
            "validate examples/power-failure.pgaf",
        ),
        *(
            "show drill switchover",
            "show preset patroni",
            "ls drills",
            "ls presets",
            "ls settings",
            "ls runs",
            "help",
        ),
    ]
    expected = {command: [0, False] for command in commands}
    for store, settings in STORES.items():
        (tmp_path / f"{store}.json").write_text(json.dumps({"patroni": {store: settings}}))
        expected[f"validate {store}.json"] = [64, False]
    assert {
        command: got for command, got in watched(tmp_path, expected).items() if got != expected[command]
    } == {}
