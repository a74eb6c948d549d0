"""Every setting that a lab renders has a known default or is wiring, and the defaults are the programs' own."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Sequence
from pathlib import Path

from patroni import global_config
from patroni.config import Config
from patroni.postgresql.config import ConfigHandler
from patroni.watchdog.base import WatchdogConfig

from outlast._internal.base.config import WorkloadSpec, load_cluster
from outlast._internal.drill.run.differences import all_differences, rendered_cluster
from outlast._internal.lab.interfaces.defaults import same_value
from outlast._internal.postgres.backups.backup import with_archive
from outlast._internal.postgres.builds.install import find
from outlast._internal.postgres.clients.defaults import rendered_clients
from outlast._internal.postgres.servers.defaults import server_table
from outlast._internal.postgres.servers.dsn import multi_host_dsn
from outlast._internal.postgres.servers.settings import text
from outlast._internal.results.history.differences import DIFFERENCES, SettingDifference, stored_differences
from outlast._internal.results.report.differences import difference_lines
from outlast._internal.systems.etcd.defaults import ETCD
from outlast._internal.systems.etcd.member import etcd_program
from outlast._internal.systems.patroni.defaults import PATRONI, SERVER_DEFAULTS

DSN = multi_host_dsn([("172.28.0.2", 5432)], "appdb", "appuser", "read-write")
SERVICES = "services=[{name: lb, kind: haproxy}, {name: pool, kind: pgbouncer}]"


def found(preset: str, sets: Sequence[str] = ()) -> dict[tuple[str, str], SettingDifference]:
    spec = with_archive(load_cluster(preset, sets), Path("/lab"))
    rendered = rendered_cluster(spec, [member.name for member in spec.members()])
    return {(one.program, one.setting): one for one in all_differences(rendered)}


def printed(*argv: str | Path) -> str:
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)
    return done.stdout + done.stderr


def test_a_lab_value_is_listed_until_the_real_default_is_stated() -> None:
    key = ("PgBouncer", "server_login_retry")
    assert found("patroni", [SERVICES])[key] == SettingDifference(*key, "0.2", "15", False, True)
    assert found("patroni", [SERVICES, "pgbouncer.server_login_retry=5"])[key].stated
    assert key not in found("patroni", [SERVICES, "pgbouncer.server_login_retry=15.0"])


def test_clients_without_timeouts_have_none_of_outlasts() -> None:
    def values(**stated: object) -> dict[str, str]:
        workload = WorkloadSpec(name="append", **stated)  # type: ignore[arg-type]
        return {one.setting: one.value for one in rendered_clients(workload, DSN).differences()}

    timeouts = {"query_timeout": "5s", "connect_timeout": "2s", "tcp_user_timeout": "5000ms"}
    assert values() == {**timeouts, "gssencmode": "disable"}
    assert values(timeouts="none") == {"gssencmode": "disable"}


def test_the_terminal_names_what_affects_failover_and_the_store_keeps_all() -> None:
    differences = tuple(found("patroni", [SERVICES]).values())
    lines = "\n".join(difference_lines(differences))
    assert f"preset, the drill and --set account for {sum(one.stated for one in differences)} of" in lines
    assert "PgBouncer: server_login_retry 0.2 (default 15)" in lines
    assert "shared_buffers" not in lines
    assert stored_differences({DIFFERENCES: [one.to_document() for one in differences]}) == differences
    assert stored_differences({}) is None


def test_postgresqls_defaults_are_those_of_the_program(tmp_path: Path) -> None:
    install = find(None)
    (tmp_path / "postgresql.conf").touch()
    for name, default in server_table(install.major).defaults.items():
        if "." in name or name == "data_checksums":  # libpq's and initdb's
            continue
        ask = (install.program("postgres"), "-C", name, "-D", tmp_path)
        answers = [printed(*ask, *more).splitlines()[0] for more in ((), ("-c", f"{name}={default}"))]
        assert answers[0] == answers[1], name


def test_etcds_defaults_are_those_in_its_help() -> None:
    listed = dict(re.findall(r"^  --(\S+) '?([^'\n]*)'?$", printed(etcd_program(), "--help"), re.MULTILINE))
    known = {name: default for name, default in ETCD.defaults.items() if name != "GOGC"}
    assert {name: listed[name] for name in known} == known


def test_patronis_defaults_are_those_in_its_code() -> None:
    own, cluster, watchdog = (
        Config.get_default_config(),
        global_config,
        WatchdogConfig({"ttl": 30, "loop_wait": 10}),
    )
    real = {
        **{name: own[name] for name in ("ttl", "loop_wait", "retry_timeout")},
        **{name: getattr(cluster, name) for name in PATRONI.defaults if hasattr(cluster, name)},
        **{f"watchdog.{name}": getattr(watchdog, name) for name in ("mode", "safety_margin", "driver")},
    }
    real["member_slots_ttl"] *= 1000
    assert "maximum_lag_on_failover" in real
    assert [name for name, value in real.items() if not same_value(text(value), PATRONI.defaults[name])] == []
    assert {name: ConfigHandler.CMDLINE_OPTIONS[name][0] for name in SERVER_DEFAULTS} == SERVER_DEFAULTS
