"""The lab supplies what a package would have installed, and nothing that would hide a mistake."""

import asyncio
import shutil
from pathlib import Path

import pytest
from checkout import CHECKOUT

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.deployment.facts.model import (
    DOES_NOT_EXIST,
    ClusterFacts,
    ObservedHost,
    PermissionFact,
)
from outlast._internal.deployment.hosts import COLLECTED_PRESET
from outlast._internal.deployment.services import running
from outlast._internal.lab.clusters.incomplete_lab import IncompleteLabError, with_restarts
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.sandbox import sshd
from outlast._internal.places.as_written.software import stand_ins
from outlast._internal.places.as_written.software.libraries import (
    library_differences,
    require_real_libraries,
    supply_libraries,
)
from outlast._internal.places.as_written.software.programs import postgres_for
from outlast._internal.places.as_written.startup.missing_helpers import replaceable_programs
from outlast._internal.postgres.builds.libraries import intended_library

HOSTS = ("db1", "db2", "db3")


@pytest.fixture
def files(tmp_path):
    return shutil.copytree(CHECKOUT / "examples/patroni-keepalived", tmp_path / "files")


def append(files: Path, path: str, text: str, hosts=HOSTS) -> None:
    for host in hosts:
        file = files / host / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text((file.read_text() if file.exists() else "") + text)


def preloading(files: Path, libraries: str):
    (files / "patroni-live.yml").write_text(
        f"ttl: 30\npostgresql: {{parameters: {{shared_preload_libraries: '{libraries}'}}}}\n"
    )
    return read_stack([str(files)])


def test_only_a_library_that_is_known_to_be_harmless_may_be_lacking_in_a_pass(files):
    stack = preloading(files, "plpgsql, $libdir/timescaledb, pg_cron.so, pg_failover_slots, acme_hooks")
    found = {own.yours: own.decisive for own in library_differences(stack, postgres_for(stack, 16))}
    assert found == {
        "the library timescaledb": False,
        "the library pg_cron": False,
        "the library pg_failover_slots": True,
        "the library acme_hooks": True,
    }


@pytest.mark.parametrize(
    ("written", "intended"),
    [
        ("pg_stat_statement", "pg_stat_statements"),
        ("repmrg", "repmgr"),
        ("pg_audit", "pgaudit"),
        ("pgcron", "pg_cron"),
        ("pg_auto_failover", "pgautofailover"),
        ("TimescaleDB", "timescaledb"),
        ("postgis-3", ""),
        ("vectors", ""),
        ("pg_tpe", ""),
        ("pg_stat_sysinfo", ""),
    ],
)
def test_a_near_miss_of_a_known_library_is_recognised(written, intended):
    assert intended_library(written) == intended


def test_a_misspelt_library_is_an_error_with_its_line(files):
    with pytest.raises(ConfigError, match=r"patroni-live.yml:2: .*preloads pg_stat_statement,") as raised:
        require_real_libraries(preloading(files, "pg_stat_statement"))
    assert raised.value.hint.startswith("write pg_stat_statements.")


def test_a_library_that_collect_found_missing_is_not_supplied(files):
    stack = preloading(files, "pg_cron")
    stack.observed = ClusterFacts(observed_at="", hosts=[ObservedHost("db2", missing_libraries=["pg_cron"])])
    with pytest.raises(UnavailableError, match="your host db2 lack"):
        list(library_differences(stack, postgres_for(stack, 16)))


def test_a_library_that_only_another_host_has_is_not_supplied(files):
    append(files, "usr/lib/postgresql/16/lib/pg_cron.so", "own", hosts=["db1"])
    stack = preloading(files, "pg_cron")
    assert supply_libraries(stack.hosts[1], stack, postgres_for(stack, 16)) == {}


@pytest.mark.parametrize(
    ("bound", "sshd_config", "expected"),
    [
        ("*:2200", "", ["0.0.0.0:22", "[::]:22"]),
        ("*:22", "", []),
        ("*:22", "Port 2222\n", ["0.0.0.0:2222", "[::]:2222"]),
        ("db-vip:22", "", ["127.0.0.1:22", "ADDRESS:22"]),
    ],
)
def test_the_lab_s_sshd_yields_to_a_proxy(files, bound, sshd_config, expected, monkeypatch):
    monkeypatch.setattr(sshd, "locate", Path)
    append(files, "etc/haproxy/haproxy.cfg", f"\nlisten shell\n    bind {bound}\n    server other db2:2022\n")
    append(files, "etc/ssh/sshd_config", sshd_config)
    stack = read_stack([str(files)])
    config, unit = sshd.sshd_files(stack, stack.hosts[0]).values()
    lines = config.replace(stack.hosts[0].address, "ADDRESS").splitlines()
    assert [line.split()[1] for line in lines if line.startswith("ListenAddress")] == expected
    assert ("sshd" in unit) == bool(expected)


def rename_unit(files: Path, old: str, new: str) -> None:
    for preset in files.glob("*/etc/systemd/system-preset/*"):
        preset.write_text(preset.read_text().replace(f"{old}.service", f"{new}.service"))


def decisive(stack) -> list[str]:
    return sorted({difference.yours for difference in stack.differences if difference.decisive})


def test_a_vendor_s_unit_is_supplied_listed_and_marked_as_a_guess(files):
    rename_unit(files, "haproxy", "haproxy-acme")
    stack = read_stack([str(files)])
    assert [service.unit.name for service in running(stack, "haproxy")] == ["haproxy-acme"] * 3
    assert decisive(stack) == []
    assert "there is no haproxy-acme.service" in [difference.yours for difference in stack.differences]
    spec = load_cluster(str(files))
    guess = "the lab supplied haproxy-acme.service, and assumed that it runs haproxy"
    assert all(guess in failure.guesses for failure in system(spec.system).failures(spec))


@pytest.mark.parametrize("name", ["haproxy-reload", "haproxy@edge", "haproxy-keepalived", "haprxy"])
def test_a_unit_whose_name_does_not_show_its_program_is_not_supplied(files, name):
    rename_unit(files, "haproxy", name)
    assert running(read_stack([str(files)]), "haproxy") == []


def test_a_program_gets_no_second_unit(files):
    append(files, "etc/systemd/system-preset/50-stack.preset", "enable haproxy-acme.service\n")
    assert {service.unit.name for service in running(read_stack([str(files)]), "haproxy")} == {"haproxy"}


def test_a_unit_that_only_another_host_has_is_not_supplied(files):
    rename_unit(files, "haproxy", "haproxy-acme")
    unit = "[Service]\nExecStart=/usr/sbin/haproxy -db -f /etc/haproxy/haproxy.cfg\n"
    append(files, "etc/systemd/system/haproxy-acme.service", unit, hosts=["db1"])
    assert [service.host.name for service in running(read_stack([str(files)]), "haproxy")] == ["db1"]


def test_a_unit_that_collect_did_not_find_is_not_supplied(files):
    rename_unit(files, "haproxy", "haproxy-acme")
    append(files, COLLECTED_PRESET[1:], "enable haproxy-acme.service\n", hosts=["db3"])
    assert [service.host.name for service in running(read_stack([str(files)]), "haproxy")] == ["db1", "db2"]


def test_a_package_s_default_file_is_supplied_unless_another_host_has_it(files):
    for program in ("haproxy", "keepalived"):
        drop_in = f"[Service]\nEnvironmentFile=/etc/sysconfig/{program}\n"
        append(files, f"etc/systemd/system/{program}.service.d/options.conf", drop_in)
    append(files, "etc/sysconfig/keepalived", "KEEPALIVED_OPTIONS=-D\n", hosts=["db1"])
    assert read_stack([str(files)]).hosts[1].matching("/etc/sysconfig/*") == ["/etc/sysconfig/haproxy"]


@pytest.mark.parametrize("setting", ["archive_command", "wd_escalation_command", "before_stop"])
def test_a_notifier_gets_a_stand_in_unless_its_success_would_be_a_duty_s(files, monkeypatch, setting):
    monkeypatch.setattr(stand_ins, "locate", lambda name: name == "logger")
    append(files, "etc/patroni/role-change.sh", "echo changed | mutt -s role root\nzabbix_sender -k role\n")
    (files / "patroni-live.yml").write_text(f"postgresql:\n  parameters:\n    {setting}: mutt -a %p root\n")
    stack = read_stack([str(files)])
    assert stack.hosts[0].matching("/usr/bin/*") == ["/usr/bin/zabbix_sender"]
    spec = load_cluster(str(files))
    guesses = {failure.drill.name: failure.guesses for failure in system(spec.system).failures(spec)}
    assert "the lab assumed that your hosts have the program zabbix_sender" in guesses["primary-power-off"]


def preparing(files: Path, script: str):
    drop_in = "[Service]\nExecStartPre=/etc/acme/prepare.sh\n"
    append(files, "etc/systemd/system/patroni.service.d/prepare.conf", drop_in)
    append(files, "etc/acme/prepare.sh", f"#!/bin/sh\nset -e\n{script}\n")
    return read_stack([str(files)])


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("acme-tune --all >/dev/null 2>&1", ["acme-tune"]),
        ("/opt/acme/mkdirs /var/lib/acme || exit 1", ["/opt/acme/mkdirs"]),
        ("acme-fence db2", []),
        ("acme backup-fetch LATEST", []),
        ("acme promote", []),
        ("until acme-ping db2; do sleep 1; done", []),
        ("acme-render >/etc/acme.yml", []),
        ("acme-run /usr/bin/patroni", []),
        ("acme-tune\nacme-tune --health", []),
        ("pg_acme start", []),
        ("supervisord -n", []),
        ("PGPASSWORD= words-of-mine psql", []),
        ("psql <<EOF\nVACUUM\nEOF", []),
    ],
)
def test_only_a_plain_step_of_the_start_may_get_a_stand_in(files, script, expected):
    stack = preparing(files, script)
    assert replaceable_programs(stack, stack.hosts[0]) == expected


def test_a_program_that_a_callback_runs_too_gets_no_stand_in(files):
    append(files, "etc/patroni/role-change.sh", "acme-tune\n")
    stack = preparing(files, "acme-tune")
    assert replaceable_programs(stack, stack.hosts[0]) == []


def test_a_program_that_only_another_host_has_gets_no_stand_in(files):
    append(files, "usr/local/bin/acme-tune", "#!/bin/sh\n", hosts=["db2"])
    stack = preparing(files, "acme-tune")
    assert replaceable_programs(stack, stack.hosts[0]) == []


def test_a_program_that_collect_found_missing_gets_no_stand_in(files):
    stack = preparing(files, "acme-tune")
    absent = PermissionFact("patroni", "postgres", "run", "acme-tune", "/etc/acme/prepare.sh", DOES_NOT_EXIST)
    stack.observed = ClusterFacts(observed_at="", hosts=[ObservedHost("db1", permissions=[absent])])
    assert [replaceable_programs(stack, host) for host in stack.hosts[:2]] == [[], ["acme-tune"]]


@pytest.mark.parametrize(
    ("command", "expected"), [("/opt/acme/agent", ["/opt/acme/agent"]), ("/opt/agent.sh", [])]
)
def test_a_daemon_may_be_left_out_but_not_what_its_script_calls(files, command, expected):
    append(files, "opt/agent.sh", "#!/bin/sh\nwhile true; do\nacmectl step\ndone\n")
    append(files, "etc/systemd/system/agent.service", f"[Service]\nExecStart={command}\n")
    append(files, "etc/systemd/system-preset/50-stack.preset", "enable agent.service\n")
    stack = read_stack([str(files)])
    assert replaceable_programs(stack, stack.hosts[0]) == expected


def test_a_start_that_keeps_lacking_something_ends_with_its_own_error():
    spec, starts = load_cluster("patroni"), []

    async def start(spec):
        starts.append(spec)
        raise IncompleteLabError(ConfigError(f"start {len(starts)} failed"), spec, ["acme-tune"])

    with pytest.raises(ConfigError, match="start 4 failed"):
        asyncio.run(with_restarts(start, spec, print))


def test_the_lab_runs_without_an_enabled_service_that_is_off_the_failover_path(files):
    append(
        files, "etc/systemd/system-preset/50-stack.preset", "enable httpd.service\nenable pacemaker.service\n"
    )
    assert decisive(read_stack([str(files)])) == ["pacemaker.service is enabled, but has no unit file"]
