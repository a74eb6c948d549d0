"""A lab runs the versions in versions.txt, and reports where it cannot."""

import asyncio
import shutil
import sys
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from checkout import CHECKOUT
from program import outlast_in_process
from skips import cannot

from outlast._internal.assess.result import differences_of
from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.base.config.document import Document
from outlast._internal.base.config.validate import validate
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.model.pgbouncer import pgbouncer_in_lab
from outlast._internal.deployment.services import running
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.reading.effective import effective_spec
from outlast._internal.places.as_written.reading.reader import describe, read_stack, stack_of
from outlast._internal.places.as_written.remedies.fixes import changes_of, with_fix
from outlast._internal.places.as_written.software import lacking, patroni_fetch
from outlast._internal.places.as_written.software.choice import other_major
from outlast._internal.places.as_written.software.newer_settings import leave_out_newer_settings
from outlast._internal.places.as_written.software.patroni_builds import bundled_patroni
from outlast._internal.places.as_written.software.patroni_changes import changed_settings, is_usable
from outlast._internal.places.as_written.software.patroni_fetch import fetch_patroni, patroni_folder
from outlast._internal.places.as_written.software.postgres_features import (
    require_features,
    socket_links,
    substitute_features,
)
from outlast._internal.places.as_written.software.programs import manager_extension
from outlast._internal.places.as_written.software.upgrade import UPGRADE_KEY
from outlast._internal.postgres.builds.install import PostgresInstall
from outlast._internal.results.report.lab_differences import lab_differences_in, run_entries
from outlast._internal.review.files import corrected_files, review_files
from outlast.sdk import FindingKind, ObservedSymptom, Remedy

EXAMPLE = CHECKOUT / "examples/patroni-keepalived"
HOSTS = ("db1", "db2", "db3")
QUORUM = ("    ttl: 30\n", "    ttl: 30\n    synchronous_mode: quorum\n")


@pytest.fixture(autouse=True)
def site(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("OUTLAST_FETCH", "no")
    monkeypatch.setattr(lacking, "lacking_programs", lambda *_: [])
    shutil.copytree(EXAMPLE, "site")


def state(**versions):
    lines = (f"{host} {name}: {name} {version}\n" for host in HOSTS for name, version in versions.items())
    Path("site/versions.txt").write_text("".join(lines))


def edit(old, new, path="etc/patroni/patroni.yml"):
    for file in (Path("site", host, path) for host in HOSTS):
        assert old in file.read_text()
        file.write_text(file.read_text().replace(old, new))


def prepared(*settings):
    spec = asyncio.run(system("as-written").prepare(load_cluster("site", settings), Path(), print))
    assert system("as-written").illegal(spec) is None
    return spec


def versions_of(spec):
    return system("as-written").installed_versions(spec)


def mismatch(spec, yours):
    (found,) = (one for one in spec.differences if one.yours == yours)
    return found


def script(path, text):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)
    Path(path).chmod(0o755)
    return Path(path).absolute()


def test_versions_are_read_from_what_each_program_printed():
    Path("site/versions.txt").write_text(
        "db1 haproxy: HAProxy version 2.6.12-1+deb12u4 2026/10/17 - https://haproxy.org/\n"
        "db1 keepalived: Keepalived v2.2.7 (01/16,2022)\r\n\n# a comment\n"
        "db1 repmgrd: repmgrd: cannot be run as root\n"
        "db2 postgres: postgres (PostgreSQL) 15.20 (Debian 15.20-0+deb12u1)\n"
        "removed patroni: patroni 3.0.2\n"
    )
    assert [host.versions for host in read_stack(["site"]).hosts] == [
        {"haproxy": "2.6.12", "keepalived": "2.2.7"},
        {"postgres": "15.20"},
        {},
    ]


@pytest.mark.parametrize("line", ["patroni 3.0.2", "db1 patroni: patroni 4.0.1"])
def test_a_malformed_or_contradictory_line_is_refused_with_its_number(line):
    Path("site/versions.txt").write_text(f"db1 patroni: patroni 3.0.2\n{line}\n")
    with pytest.raises(ConfigError) as raised:
        read_stack(["site"])
    assert (raised.value.file, raised.value.line) == ("site/versions.txt", 2)


def loose_files(versions):
    shutil.copytree(CHECKOUT / "examples/patroni", "loose")
    Path("loose/versions.txt").write_text(versions)


@pytest.mark.parametrize("sources", [["loose"], ["loose/patroni.yml", "loose/versions.txt"]])
def test_versions_among_loose_files_are_used_and_saved(sources):
    loose_files("db1 patroni: patroni 3.0.2\n")
    assert outlast_in_process("import", *sources, "--hosts", "saved").code == 0
    for stack in (read_stack(sources), read_stack(["saved"])):
        assert stack.hosts[0].versions == {"patroni": "3.0.2"}


def test_a_fix_upgrades_the_patroni_of_loose_files():
    loose_files("db1 patroni: patroni 3.0.2\n")
    (change,) = changes_of(load_cluster("loose"), {UPGRADE_KEY: "4.1.6"})
    assert change.file == "loose/versions.txt" and "+db1 patroni: patroni 4.1.6" in change.diff


@pytest.mark.parametrize(
    ("versions", "unlisted"),
    [
        ("patroni 3.0.2\n", ["db1, db2, db3"]),
        ("db1 patroni: patroni 3.0.2\n", ["db2, db3"]),
        ("".join(f"db{number} patroni: patroni 3.0.2\n" for number in (1, 2, 3)), []),
    ],
)
def test_a_stated_patroni_that_a_node_does_not_run_prevents_a_pass(versions, unlisted):
    loose_files(versions)
    decisive = [difference.yours for difference in read_stack(["loose"]).differences if difference.decisive]
    assert decisive == [f"no line gives Patroni's version on {names}" for names in unlisted]


@pytest.mark.parametrize(("listed", "unlisted"), [(["db1"], ["db2, db3"]), (HOSTS, []), ([], [])])
def test_a_directory_of_hosts_must_list_patroni_for_every_node_or_none(listed, unlisted):
    Path("site/versions.txt").write_text("".join(f"{host} patroni: patroni 3.0.2\n" for host in listed))
    differences = read_stack(["site"]).differences
    decisive = [found.yours for found in differences if found.decisive and found.file == "site/versions.txt"]
    assert decisive == [f"no line gives Patroni's version on {names}" for names in unlisted]


def test_another_tools_versions_file_is_not_an_error():
    loose_files("1.4.0\n")
    stack = read_stack(["loose"])
    assert stack.versions_file is None
    assert not any(difference.decisive for difference in stack.differences)


def test_each_host_runs_its_fetched_patroni_and_the_sync_mode_follows():
    edit(*QUORUM)
    Path("site/versions.txt").write_text("db1 patroni: patroni 3.0.2\ndb2 patroni: patroni 3.3.2\n")
    for version in ("3.0.2", "3.3.2"):
        patroni_folder(version).mkdir(parents=True)
    spec = prepared()
    assert versions_of(spec)["Patroni"] == f"3.0.2, 3.3.2, {bundled_patroni().version}"
    assert spec.sync == effective_spec(spec).sync == "off"
    assert not any(one.decisive for one in spec.differences if one.yours.startswith("Patroni"))


def test_a_missing_patroni_is_decisive_only_if_it_changes_a_setting_in_use():
    state(patroni="3.0.2")
    harmless = mismatch(prepared(), "Patroni 3.0.2")
    assert not harmless.decisive
    assert "add --fetch, or run: outlast install patroni 3.0.2" in harmless.lab
    edit(*QUORUM)
    spec = prepared()
    assert mismatch(spec, "Patroni 3.0.2").decisive
    assert spec.sync == "quorum"


@pytest.mark.parametrize(
    ("old", "new", "path", "changed"),
    [
        ("watchdog:", "tags: {nostream: true}\nwatchdog:", "etc/patroni/patroni.yml", ["tags.nostream"]),
        ("watchdog:", "tags: {nostream: false}\nwatchdog:", "etc/patroni/patroni.yml", []),
        ("ttl: 30", "ttl: 25", "etc/patroni/patroni.yml", ["ttl, loop_wait and retry_timeout"]),
        ("set -e", '[ "$2" = master ]', "etc/patroni/role-change.sh", ["the role name in callbacks"]),
        ("set -e", "case $2 in master|primary) ;; esac", "etc/patroni/role-change.sh", []),
        ("[Service]", "[Service]\nType=notify", "etc/systemd/system/patroni.service", ["Type=notify"]),
    ],
)
def test_what_two_releases_treat_differently_is_found(old, new, path, changed):
    edit(old, new, path)
    stack = read_stack(["site"])
    assert list(changed_settings(stack, running(stack, "patroni")[0], "3.0.2", "4.1.0")) == changed


@pytest.mark.parametrize(
    ("old", "new", "changed"),
    [
        ("ttl: 30", "ttl: 30\n    synchronous_mode: true", []),
        (
            "ttl: 30",
            "ttl: 30\n    synchronous_mode: true\n    synchronous_mode_strict: true",
            ["synchronous_mode_strict"],
        ),
        ("ttl: 30", "ttl: 30\n    synchronous_cross_site: remote_only", ["synchronous_cross_site"]),
        ("watchdog:", "site: east\nwatchdog:", ["site"]),
    ],
)
def test_what_patroni_5_changed_is_found(old, new, changed):
    edit(old, new)
    stack = read_stack(["site"])
    assert list(changed_settings(stack, running(stack, "patroni")[0], "4.1.6", "5.0.0")) == changed


def errors():
    return {(Path(one.file).name, one.summary) for one in review_files(["site"]) if one.severity == "error"}


def test_the_review_reports_and_corrects_quorum_mode_on_patroni_3():
    edit(*QUORUM)
    state(patroni="4.0.1")
    assert errors() == set()
    state(patroni="3.0.2")
    assert errors() == {("patroni.yml", "Patroni 3.0.2 ignores synchronous_mode: quorum")}
    assert [b"synchronous_mode: true" in text for text in corrected_files(["site"]).values()] == [True] * 3


def test_the_live_settings_are_reviewed_in_place_of_bootstrap_dcs():
    edit(*QUORUM)
    state(patroni="3.3.2")
    Path("site/patroni-live.yml").write_text(
        '{"synchronous_mode": "quorum", "postgresql": {"use_pg_rewind": true}}'
    )
    assert errors() == {("patroni-live.yml", "Patroni 3.3.2 ignores synchronous_mode: quorum")}


def test_nothing_proposes_a_setting_that_the_version_lacks():
    state(patroni="2.1.7")
    assert not [one for one in review_files(["site"]) if "failsafe_mode" in one.correction]
    stack = read_stack(["site"])
    assert is_usable(Remedy({"sync": "strict", "nodes.1.tags.nofailover": False}, ""), stack)
    for settings in ({"patroni.failsafe_mode": True}, {"patroni.member_slots_ttl": 1800}, {"sync": "quorum"}):
        assert not is_usable(Remedy(settings, ""), stack)


def test_a_fix_keeps_the_versions_and_the_users_builds():
    state(patroni="3.0.2")
    etcd = script("own/etcd", "#!/bin/sh\necho etcd Version: 3.6.1\n")
    fixed = with_fix(load_cluster("site", [f"bin.etcd={etcd}"]), {"sync": "on"})
    assert (fixed.sync, fixed.bin) == ("on", {"etcd": str(etcd)})
    assert stack_of(fixed).hosts[0].versions == {"patroni": "3.0.2"}


def test_a_fix_upgrades_a_patroni_that_overwrites_the_leader_key():
    state(patroni="3.0.2", etcd="3.4.23")
    spec, as_written, new = load_cluster("site"), system("as-written"), bundled_patroni().version
    settings = {"sync": "on"}
    for precaution in as_written.fix_precautions(spec, review_files(["site"])):
        settings |= precaution.settings
    fixed = with_fix(spec, settings)
    assert (fixed.sync, stack_of(fixed).hosts[2].versions) == ("on", {"patroni": new, "etcd": "3.4.23"})
    assert as_written.fix_precautions(fixed, as_written.review_files(fixed)) == []
    steps = [step for change in changes_of(spec, settings) for step in change.steps]
    assert any(f"Switch over, install Patroni {new} on the former primary" in step for step in steps)


@pytest.mark.parametrize("has_own_build", [False, True])
def test_no_setting_is_offered_against_an_overwritten_leader_key(has_own_build):
    state(patroni="3.0.2")
    spec, as_written = load_cluster("site"), system("as-written")
    drill = as_written.failures(spec)[0].drill
    symptom = ObservedSymptom(kind=FindingKind.LOST_WRITES, drill=drill, causes=("leader-key-overwritten",))
    remedies = as_written.remedies(
        replace(spec, bin={"patroni": "/opt/own"}) if has_own_build else spec, symptom
    )
    assert [list(remedy.settings) for remedy in remedies] == ([] if has_own_build else [["upgrade.patroni"]])


def test_the_users_etcd_is_preferred_and_bin_overrides_it():
    state(etcd="3.3.99")
    script("cache/programs/etcd/usr/bin/etcd", "#!/bin/sh\necho etcd Version: 3.3.99\n")
    assert versions_of(prepared())["etcd"] == "3.3.99"
    own = script("own/etcd", "#!/bin/sh\necho etcd Version: 3.6.1\n")
    spec = prepared(f"bin.etcd={own}")
    assert (versions_of(spec)["etcd"], mismatch(spec, "etcd 3.3.99").lab) == ("3.6.1", "the lab runs 3.6.1")


def test_a_build_that_cannot_be_honoured_is_refused():
    wrapper = script("own/patroni", "#!/bin/sh\n")
    with pytest.raises(UnavailableError, match="is not a Python script"):
        prepared(f"bin.patroni={wrapper}")
    with pytest.raises(UnavailableError, match="no executable named postgres"):
        prepared(f"bin.postgres={wrapper.parent}")
    assert "bin.pgpool cannot be set" in system("as-written").illegal(
        load_cluster("site", ["bin.pgpool=/usr"])
    )


def test_raft_names_its_module_before_a_lab_starts():
    cannot("pysyncobj is installed" if bundled_patroni().has_raft else None)
    edit("etcd3:\n  hosts: db1:2379,db2:2379,db3:2379", "raft: {self_addr: 'db1:5010'}")
    reason = system("as-written").unavailable_reason(load_cluster("site"))
    assert f"pysyncobj; add --fetch, or run: outlast install patroni {bundled_patroni().version}" in reason


def test_an_older_pooler_runs_without_newer_settings_and_only_some_prevent_a_pass():
    Path("site/db1/etc/pgbouncer/pgbouncer.ini").write_text(
        "[databases]\nshop = host=db1 load_balance_hosts=disable\n[pgbouncer]\nlisten_port = 6432\n%include more.ini\n"
    )
    Path("site/db1/etc/pgbouncer/more.ini").write_text("max_prepared_statements = 200\n")
    pooler = running(read_stack(["site"]), "pgbouncer")[0]
    found = leave_out_newer_settings(pooler, script("old/pgbouncer", "host\0listen_port\0"), "PgBouncer 1.18")
    assert [(one.yours, one.line, one.decisive) for one in found] == [
        ("load_balance_hosts", 2, True),
        ("max_prepared_statements", 1, False),
    ]
    left = pgbouncer_in_lab(pooler)
    assert (left.databases["shop"].options, list(left.settings.entries)) == ({"host": "db1"}, ["listen_port"])


def build(name, content):
    return PostgresInstall("16.1", script(f"{name}/postgres", content).parent, "wheel")


def test_a_compression_that_the_build_lacks_is_replaced():
    edit("  parameters:\n", "  parameters:\n    wal_compression: lz4\n")
    stack = read_stack(["site"])
    assert not list(substitute_features(stack, build("full", "LZ4_compress_default")))
    assert [one.decisive for one in substitute_features(stack, build("plain", ""))] == [False] * 3
    assert "wal_compression: pglz\n" in stack.hosts[0].text("/etc/patroni/patroni.yml")


def test_an_authentication_method_that_the_build_lacks_is_named():
    edit("local all postgres peer", "host all ann 192.0.2.0/24 ldap ldapserver=db1")
    with pytest.raises(UnavailableError, match=r"without LDAP.*outlast install postgresql 16"):
        require_features(read_stack(["site"]), build("plain", ""))


def test_a_build_that_defaults_to_tmp_is_reachable_in_the_usual_socket_directory():
    edit("unix_socket_directories: /var/run/postgresql", "work_mem: 4MB")
    stack = read_stack(["site"])
    assert socket_links(stack, stack.hosts[0], build("debian", "/var/run/postgresql")) == {}
    links = socket_links(stack, stack.hosts[0], build("plain", ""))
    assert links == {"/run/postgresql/.s.PGSQL.5432": "/tmp/.s.PGSQL.5432"}


def test_a_failed_download_leaves_nothing_behind(monkeypatch):
    installer = script("pip", '#!/bin/sh\nmkdir "$3"\necho "ERROR: No matching distribution" >&2\nexit 1\n')
    monkeypatch.setattr(patroni_fetch, "_installer", lambda: [str(installer)])
    with pytest.raises(UnavailableError, match=r"Patroni 3\.9\.9 from PyPI: No matching distribution"):
        asyncio.run(fetch_patroni("3.9.9", print))
    assert not [path for path in patroni_folder("3.9.9").parent.iterdir() if path.is_dir()]


def test_an_environment_without_pip_uses_uv(monkeypatch):
    uv = script("tools/uv", "#!/bin/sh\n")
    monkeypatch.setattr(patroni_fetch, "find_spec", lambda _name: None)
    monkeypatch.setenv("PATH", str(uv.parent))
    assert patroni_fetch._installer()[:5] == [str(uv), "pip", "install", "--python", sys.executable]


@pytest.mark.parametrize("version", ["3", "2.0.2", "3.0.2 --pre", "../3.0.2"])
def test_install_refuses_what_is_not_a_supported_release(version):
    done = outlast_in_process("install", "patroni", version)
    assert done.code == 64
    assert "specify a full version such as 3.0.2" in done.err


def test_an_assessment_takes_over_the_differences_that_only_its_labs_found():
    known, found = (
        LabDifference(file="f", yours=yours, lab="differs") for yours in ("a unit", "Patroni 3.0.2")
    )
    run = SimpleNamespace(differences=lab_differences_in(run_entries([known, found], None)))
    assert differences_of([known], [run, run]) == (known, found)


def test_a_major_version_that_the_paths_contradict_is_a_difference():
    state(postgres="17.2")
    assert mismatch(prepared(), "PostgreSQL 17.2").lab.startswith("the lab runs 16")


def repmgr_project(major):
    Path("repmgr").mkdir()
    for number in (1, 2):
        Path(f"repmgr/repmgr{number}.conf").write_text(
            f"node_id={number}\nnode_name=db{number}\nconninfo='host=192.0.2.{number} user=repmgr dbname=repmgr'\n"
            f"data_directory='/var/lib/postgresql/{major}/main'\npg_bindir='/usr/lib/postgresql/{major}/bin'\n"
        )
    return validate(ClusterSpec, Document(describe(["repmgr"]), {}))


def test_a_manager_that_this_machine_has_for_another_postgresql_runs_on_that():
    spec = repmgr_project(19)
    major = system(spec.system).postgres(spec).major
    assert major == max(manager_extension(stack_of(spec)).majors())
    (difference,) = other_major(spec, stack_of(spec), major)
    assert difference.lab == f"the lab runs {major}, because this machine lacks postgresql-19-repmgr"
    assert not difference.decisive
    with pytest.raises(UnavailableError, match="has repmgr only for PostgreSQL"):
        system(spec.system).postgres(replace(spec, version=19))


def test_a_postgresql_that_no_lab_supports_stays_decisive():
    spec = repmgr_project(11)
    (difference,) = other_major(spec, stack_of(spec), system(spec.system).postgres(spec).major)
    assert difference.decisive
