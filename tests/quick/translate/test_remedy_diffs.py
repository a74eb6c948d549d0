"""A remedy as a diff of the user's own files, which ``git apply`` then applies, or else as steps."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Mapping
from pathlib import Path

import pytest

from outlast._internal.assess.sources.subject import read_subject
from outlast._internal.results.history.assessment import ConfigChange
from outlast._internal.systems.pgpool.settings import LEASE

PATRONI = """\
scope: shop   # the cluster
name: db1
bootstrap:
    dcs:
        # how long the leader's key lives
        ttl: 30  # seconds
        postgresql:
            use_pg_rewind: true
"""
STRICT_PATRONI = PATRONI.replace(
    "30  # seconds\n",
    "40  # seconds\n        synchronous_mode: true\n        synchronous_mode_strict: true\n",
)
STRICT = {"sync": "strict", "patroni.ttl": 40}
HAPROXY = """\
defaults
\ttimeout check 1s
backend web
\tserver web1 web1:80 check inter 3s
listen primary
\toption httpchk GET /primary
\tdefault-server inter 3s fall 3  # checks
\tserver db1 db1:5432 check port 8008
\tserver db2 db2:5432 check port 8008 inter 3s
"""
CNPG = "apiVersion: postgresql.cnpg.io/v1\nkind: Cluster\nmetadata: {name: shop}\nspec:\n  instances: 3\n"
ZALANDO = (
    "apiVersion: acid.zalan.do/v1\nkind: postgresql\nmetadata: {name: shop}\nspec:\n  numberOfInstances: 3\n"
)
CRUNCHY = (
    "apiVersion: v1\nkind: PostgresCluster\nmetadata: {name: shop}\nspec:\n  instances:\n  - replicas: 3\n"
)
SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: shop}\n---\n"
REPMGR = "node_id=1\nnode_name=db1\nconninfo='host=db1'\nreconnect_attempts=6 # usual\n"
PIGSTY = "all:\n  children:\n    shop:\n      hosts: {192.0.2.1: {pg_role: primary}}\n      vars: {pg_cluster: shop}\n"
BITNAMI = """\
services:
  pg-0:
    image: bitnami/postgresql-repmgr
    environment:
      - REPMGR_PARTNER_NODES=pg-0
"""
SPILO = "services:\n  db1:\n    image: spilo\n    environment:\n      SPILO_CONFIGURATION: |\n        bootstrap:\n"


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


async def changes(
    files: Mapping[str, str], settings: Mapping[str, object], *more: str
) -> tuple[ConfigChange, ...]:
    """Write files, and return the changes when the first is assessed. ``more`` has the user's --set options."""
    for name, text in files.items():
        Path(name).write_bytes(text.encode())
    system = "patroni" if "cnpg.yaml" in files else None
    nodes = 3 if files.keys() & {"pgpool.conf", "pigsty.yml"} else None  # These list one server.
    found = (await read_subject([next(iter(files))], settings=more, system=system, nodes=nodes)).changes(
        settings
    )
    assert all(Path(name).read_bytes() == text.encode() for name, text in files.items())
    return found


def applied(change: ConfigChange) -> str:
    needs = ["--unidiff-zero"] if any("--unidiff-zero" in step for step in change.steps) else []
    subprocess.run(["git", "apply", "--whitespace=nowarn", *needs], input=change.diff.encode(), check=True)
    return Path(change.file).read_bytes().decode()


@pytest.mark.parametrize(
    ("name", "text", "settings", "expected"),
    [
        ("patroni.yml", PATRONI, STRICT, STRICT_PATRONI),
        (
            "a b.yml",
            "\ufeff" + PATRONI.replace("\n", "\r\n"),
            STRICT,
            "\ufeff" + STRICT_PATRONI.replace("\n", "\r\n"),
        ),
        ("patroni.yml", PATRONI[:-1], {"watchdog": True}, PATRONI + "watchdog:\n    mode: required"),
        (
            "patroni.yml",
            "scope: s\nbootstrap:\n  dcs:  # none\n\n# end\n",
            {"sync": "on"},
            "scope: s\nbootstrap:\n  dcs:  # none\n    synchronous_mode: true\n\n# end\n",
        ),
        (
            "patroni.yml",
            "x: &x {ttl: 30}\nscope: s\nbootstrap: {dcs: *x}\n",
            {"patroni.ttl": 40, "sync": "quorum"},
            "x: &x {ttl: 40, synchronous_mode: quorum}\nscope: s\nbootstrap: {dcs: *x}\n",
        ),
        (
            "patroni.yml",
            PATRONI + "postgresql:\n    parameters: {synchronous_commit: 'off'}\n",
            {"postgresql.parameters.synchronous_commit": "on"},
            PATRONI + "postgresql:\n    parameters: {synchronous_commit: 'on'}\n",
        ),
        (
            "patroni.yml",
            PATRONI + "tags:\n    nofailover: true\n",
            {"nodes.0.tags.nofailover": False},
            PATRONI + "tags:\n    nofailover: false\n",
        ),
        (
            "config.json",
            json.dumps({"ttl": 30, "loop_wait": 10}, indent=2),
            {"sync": "quorum"},
            json.dumps({"ttl": 30, "loop_wait": 10, "synchronous_mode": "quorum"}, indent=2),
        ),
        ("own.yaml", "sync: off # for now\n", STRICT, "sync: strict # for now\npatroni:\n  ttl: 40\n"),
        ("repmgr.conf", REPMGR, {"repmgr.reconnect_attempts": 2}, REPMGR.replace("=6", "=2")),
        (
            "pgpool.conf",
            "backend_hostname0 = 'a'\n#health_check_period = 0\n    # off\nport = 1\n",
            {"pgpool.health_check_period": 5},
            "backend_hostname0 = 'a'\n#health_check_period = 0\n    # off\nhealth_check_period = 5\nport = 1\n",
        ),
        (
            "postgresql.conf",
            "wal_level = replica\nfsync = off\t# fast\n",
            {"sync": "quorum", "fsync": True},
            "wal_level = replica\nfsync = on\t# fast\nsynchronous_standby_names = 'ANY 1 (*)'\n",
        ),
        (
            "postgresql.conf",
            "synchronous_standby_names = '1 (\"pg-1\", b)'\n",
            {"sync": "quorum"},
            "synchronous_standby_names = 'ANY 1 (\"pg-1\", b)'\n",
        ),
        (
            "haproxy.cfg",
            HAPROXY,
            {"haproxy.inter": "1s", "haproxy.fastinter": "1s"},
            HAPROXY.replace("3s fall 3", "1s fall 3 fastinter 1s downinter 3s").replace(
                "8 inter 3s", "8 inter 1s"
            ),
        ),
        (
            "cnpg.yaml",
            SECRET + CNPG,
            {"sync": "quorum", "sync_strict": True},
            SECRET
            + CNPG
            + "  postgresql:\n    synchronous:\n      method: any\n      number: 1\n      dataDurability: required\n",
        ),
        ("pg.yaml", ZALANDO, {"sync": "on"}, ZALANDO + "  patroni:\n    synchronous_mode: true\n"),
        (
            "pg.yaml",
            CRUNCHY,
            {"patroni.ttl": 40},
            CRUNCHY + "  patroni:\n    leaderLeaseDurationSeconds: 40\n",
        ),
        ("main.yml", "patroni_ttl: 30\n", {"sync": "on"}, "patroni_ttl: 30\nsynchronous_mode: true\n"),
        (
            "pigsty.yml",
            PIGSTY,
            {"watchdog": True},
            PIGSTY.replace("shop}", "shop, patroni_watchdog_mode: required}"),
        ),
        (
            "compose.yml",
            BITNAMI,
            {"repmgr.reconnect_attempts": 2},
            BITNAMI + "      - REPMGR_RECONNECT_ATTEMPTS=2\n",
        ),
        (
            "compose.yml",
            SPILO + "          dcs: {}\n",
            {"patroni.ttl": 40},
            SPILO + "          dcs: {ttl: 40}\n",
        ),
    ],
    ids=lambda value: value if isinstance(value, str) and "\n" not in value else "",
)
async def test_a_diff_changes_only_the_remedys_values(
    name: str, text: str, settings: dict[str, object], expected: str
) -> None:
    (change,) = await changes({name: text}, settings)
    assert applied(change) == expected


async def test_a_running_patroni_needs_more_than_the_diff() -> None:
    (change,) = await changes({"patroni.yml": PATRONI}, {"patroni.ttl": 40, "watchdog": True})
    assert [step for step in change.steps if "PATRONICTL_CONFIG_FILE" in step] == [change.steps[0]]
    assert change.steps[1].endswith("patronictl edit-config -s ttl=40") and "/dev/watchdog" in change.steps[3]


async def test_the_file_that_decides_a_value_is_the_one_that_changes() -> None:
    files = {"postgresql.conf": "wal_level = replica\ninclude 'more.conf'\n", "more.conf": "fsync = off\n"}
    (change,) = await changes(files, {"fsync": True})
    assert (change.file, applied(change)) == ("more.conf", "fsync = on\n")
    compose = "services:\n  db1:\n    image: patroni\n    volumes: ['./patroni.yml:/etc/patroni.yml']\n"
    (change,) = await changes({"compose.yml": compose, "patroni.yml": PATRONI}, STRICT)
    assert applied(change) == STRICT_PATRONI


@pytest.mark.parametrize(
    "secret",
    [
        "restapi: {authentication: {username: a, password: hunter2}}\n",
        "postgresql:\n  password:\n    hunter2\n",
        "etcd3:\n  url: https://root:hunter2@etcd\n",
        "# the old password was hunter2\n",
    ],
)
async def test_a_diff_shows_no_secret_and_still_applies(secret: str) -> None:
    text = f"scope: s\nbootstrap:\n  dcs:\n    ttl: 30\n{secret}"
    (change,) = await changes({"patroni.yml": text}, {"patroni.ttl": 40, "watchdog": True})
    assert "hunter2" not in repr(change)
    assert applied(change).replace("watchdog:\n  mode: required\n", "") == text.replace("30", "40")


@pytest.mark.parametrize(
    ("name", "text", "settings", "step"),
    [
        ("patroni.yml", "scope: s\nname: db1\n", {"patroni.ttl": 40}, "patronictl edit-config -s ttl=40"),
        ("patroni.yml", "scope: s\nbootstrap: {dcs: {}, users: {a: {password: x}}}\n", STRICT, "patronictl"),
        (
            "patroni.yml",
            "scope: s\nbootstrap:\n  dcs: {ttl: &t 30, member_slots_ttl: *t}\n",
            {"patroni.ttl": 40},
            "ttl",
        ),
        ("patroni.yml", PATRONI, {"dcs": 3}, "Run 3 DCS members"),
        (
            "postgresql.conf",
            "# overwritten by Patroni\nfsync = off\n",
            {"fsync": True},
            "edit-config -p fsync=on",
        ),
        (
            "postgresql.conf",
            "wal_level = replica\n",
            {"sync": "on"},
            "ALTER SYSTEM SET synchronous_standby_names",
        ),
        ("pg.yaml", ZALANDO, {"sync": "quorum"}, "Your operator may not support it"),
        ("own.toml", 'sync = "off"\n', {"sync": "strict"}, "--set sync=strict"),
    ],
    ids=lambda value: value if isinstance(value, str) and "\n" not in value else "",
)
async def test_what_a_file_cannot_take_becomes_steps(
    name: str, text: str, settings: dict[str, object], step: str
) -> None:
    found = await changes({name: text}, settings)
    assert [change.diff for change in found] == [""] and any(step in one for one in found[0].steps)


async def test_caveats_come_first_and_each_statement_is_a_step() -> None:
    (change,) = await changes({"postgresql.conf": "wal_level = replica\n"}, {"sync": "on"})
    assert "matches any WAL receiver" in change.steps[0]
    assert [step.count(";") for step in change.steps if ";" in step] == [1, 1]


async def test_pg_auto_failover_gets_its_votes_before_the_number() -> None:
    Path("postgresql.conf").write_text("wal_level = replica\n")
    subject = await read_subject(["postgresql.conf"], system="pg_auto_failover", settings=["sync=off"])
    (change,) = subject.changes({"sync": "strict"})
    start = "On one node, run: PG_AUTOCTL_MONITOR=$(pg_autoctl config get pg_autoctl.monitor)"
    assert change.steps[2:] == (
        f"{start} pg_autoctl set node replication-quorum --formation default --name pg-node-3 true",
        f"{start} pg_autoctl set formation number-sync-standbys --formation default 1",
        "When you assess the changed cluster, omit --set sync=off.",
    )


async def test_repmgrs_synchronous_mode_is_postgresqls_own() -> None:
    text = "shared_preload_libraries = 'repmgr'\n"
    (change,) = await changes({"postgresql.conf": text}, {"sync": "on"})
    assert applied(change) == text + "synchronous_standby_names = 'FIRST 1 (*)'\n"
    assert not any("must clear" in step for step in change.steps)


async def test_an_outlast_only_setting_becomes_steps_instead_of_a_diff() -> None:
    fence = {"repmgr.child_nodes_disconnect_command": "fence", "repmgr.child_nodes_disconnect_timeout": 5}
    edited, rest = await changes({"repmgr.conf": REPMGR}, fence)
    assert applied(edited) == REPMGR + "child_nodes_disconnect_timeout=5\n"
    assert "='PG_BINDIR/pg_ctl stop" in rest.steps[0] and "Replace PG_BINDIR" in rest.steps[1]
    (lease,) = await changes({"pgpool.conf": "backend_hostname0 = 'a'\n"}, {f"pgpool.{LEASE}": 5})
    assert not lease.diff and "run an agent" in lease.steps[0] and LEASE not in repr(lease)


async def test_each_node_is_fenced_with_its_own_paths() -> None:
    Path("paths.conf").write_text("pg_bindir='/opt/pg/bin/'\n")
    for node in "12":
        own = f"include 'paths.conf'\ndata_directory='/srv/pg {node}'\n"
        Path(f"{node}.conf").write_text(REPMGR.replace("1", node) + own)
    subject = await read_subject(["1.conf", "2.conf"])
    (change,) = subject.changes({"repmgr.child_nodes_disconnect_command": "fence"})
    assert change.steps[:2] == tuple(
        f"In {node}.conf, set: child_nodes_disconnect_command="
        f"'/opt/pg/bin/pg_ctl stop -m immediate -D ''/srv/pg {node}'''"
        for node in "12"
    )


async def test_a_new_conninfo_is_registered() -> None:
    (change,) = await changes({"repmgr.conf": REPMGR}, {"repmgr.conninfo": "connect_timeout=2"})
    assert "repmgr primary register --force" in change.steps[1]
    assert "restart repmgrd" in change.steps[2]


@pytest.mark.parametrize(
    ("name", "restarts"), [("health_check_period", False), ("wd_heartbeat_deadtime", True)]
)
async def test_pgpool_is_restarted_only_if_a_reload_is_not_enough(name: str, restarts: bool) -> None:
    (change,) = await changes({"pgpool.conf": "backend_hostname0 = 'a'\n"}, {f"pgpool.{name}": 7})
    assert ("disconnects" in change.steps[-1], "reload" in change.steps[-1]) == (restarts, not restarts)


@pytest.mark.parametrize(
    "files",
    [
        {"patroni.yml": PATRONI},
        {"pigsty.yml": PIGSTY},
        {"main.yml": "patroni_ttl: 30\npatroni_watchdog_mode: 'off'\n"},
        {"config.yml": "ttl: 30\nloop_wait: 10\n"},
    ],
)
async def test_a_watchdog_needs_a_device_and_a_restart_instead_of_a_reload(files: dict[str, str]) -> None:
    steps = "\n".join(step for one in await changes(files, {"watchdog": True}) for step in one.steps)
    assert (
        steps.index("(untested) On every node")
        < steps.index("test -w /dev/watchdog")
        < steps.index("systemctl restart UNIT")
    )
    assert "systemctl reload" not in steps


async def test_a_command_does_not_reset_synchronous_settings_that_the_remedy_leaves_alone() -> None:
    (change,) = await changes({"patroni.yml": PATRONI}, {"sync": "on"})
    assert change.steps[-1].endswith("patronictl edit-config -s synchronous_mode=true")


async def test_the_options_of_an_imported_compose_project_are_not_guessed() -> None:
    (change,) = await changes({"compose.yml": BITNAMI}, {"repmgr.reconnect_attempts": 2})
    assert [step.partition(": ")[2] for step in change.steps] == [
        "docker inspect CONTAINER | grep com.docker.compose.project",
        "docker compose OPTIONS --dry-run up -d --no-deps SERVICE",
        "docker compose OPTIONS up -d --force-recreate --no-deps SERVICE",
    ]
