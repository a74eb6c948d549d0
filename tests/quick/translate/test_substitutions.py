"""Where the lab gets something other than what the files seem to state, the import reports it."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.quick.translate.test_compose_clusters import PATRONI_YML, names, pair, project, warnings
from tests.quick.translate.test_importers import Machine

from outlast._internal.base.errors import ConfigError
from outlast._internal.translate.evidence import ImportOptions
from outlast._internal.translate.importing import Imported, import_files

MOUNTED = pair("{image: patroni, volumes: [./p.yml:/etc/patroni.yml]}")
ZALANDO = (
    "apiVersion: acid.zalan.do/v1\nkind: postgresql\nmetadata: {name: a}\nspec:\n  numberOfInstances: 2\n"
)
REPLICATED = "replication: {enabled: true, synchronousCommit: 'off'}\n"


def read(folder: Path, *texts: str, options: ImportOptions | None = None) -> Imported:
    files = [folder / f"{number}.yml" for number in range(len(texts))]
    for file, text in zip(files, texts, strict=True):
        file.write_text(text)
    return import_files(list(map(str, files)), Machine(), options=options)


def test_timing_that_patroni_adjusts_gets_a_warning(tmp_path: Path) -> None:
    found = read(tmp_path, "scope: a\nbootstrap:\n  dcs: {ttl: 30, loop_wait: 10, retry_timeout: 30}\n")
    assert "Patroni changes loop_wait from 10 to 1 and retry_timeout from 30 to 14" in warnings(found)
    assert warnings(read(tmp_path, PATRONI_YML)) == ""


@pytest.mark.parametrize("placeholder", ["{{ major }}", "__MAJOR__", "%MAJOR%"])
@pytest.mark.parametrize(
    "text",
    [
        PATRONI_YML + "postgresql:\n  bin_dir: /usr/lib/postgresql/HERE/bin\n",
        ZALANDO + "  postgresql: {version: 'HERE'}\n",
        "services:\n  db: {image: 'postgres:HERE'}\n",
    ],
)
def test_an_unfilled_version_gets_a_warning_until_an_option_states_it(
    tmp_path: Path, text: str, placeholder: str
) -> None:
    text = text.replace("HERE", placeholder)
    assert "the version is an unrendered template" in warnings(read(tmp_path, text))
    settled = read(tmp_path, text, options=ImportOptions(settings=("version=16",)))
    assert (settled.spec.version, "the version is" in warnings(settled)) == (16, False)


@pytest.mark.parametrize(
    ("lines", "warning"),
    [
        ("watchdog:\n  mode: __MODE__\n", "__MODE__"),
        ("watchdog:\n  mode: ${MODE}\n", "${MODE}"),
        ("watchdog:\n  mode: requried\n", "disables the watchdog"),
        (
            "postgresql:\n  bin_dir: /usr/lib/postgresql/${MAJOR}/bin\n",
            "the version is an unrendered template",
        ),
    ],
)
def test_an_unusable_value_is_reported_in_a_file_and_in_a_container(
    tmp_path: Path, lines: str, warning: str
) -> None:
    assert warning in warnings(read(tmp_path, PATRONI_YML + lines))
    assert warning in warnings(project(tmp_path, MOUNTED, {"p.yml": PATRONI_YML + lines}))


def test_a_user_named_by_a_variable_leaves_the_other_settings_known(tmp_path: Path) -> None:
    text = "scope: a\nbootstrap:\n  users:\n    ${APP}:\n      options: [createdb]\n  dcs: {ttl: 40}\n"
    found = project(tmp_path, MOUNTED, {"p.yml": text})
    assert (warnings(found), found.spec.patroni["ttl"]) == ("", 40)
    assert found.spec.user != "options"


def test_patroni_known_only_from_haproxy_gets_patronis_defaults(tmp_path: Path) -> None:
    servers = "".join(f"  server {name} {name}:5432 check port 8008\n" for name in "ab")
    found = read(tmp_path, f"listen pg\n  bind *:5000\n  option httpchk /primary\n{servers}")
    assert found.spec.patroni["postgresql"] == {"use_pg_rewind": False}
    assert "use_pg_rewind off" in warnings(found)


def test_a_version_that_is_too_old_becomes_the_oldest_installed(tmp_path: Path) -> None:
    found = read(tmp_path, "services:\n  db: {image: 'postgres:11'}\n")
    assert found.fact("version").value == "15, instead of 11"
    assert "does not run your PostgreSQL version (11)" in warnings(found)
    hinted = read(tmp_path, PATRONI_YML + "postgresql: {data_dir: /var/lib/postgresql/11/main}\n")
    assert hinted.spec.version == 15


def test_the_files_of_two_hosts_are_not_merged_silently(tmp_path: Path) -> None:
    host = "services:\n  db: {image: acme/db, command: pg_autoctl create postgres --monitor postgres://m/x --run}\n"
    assert "merged into one server" in warnings(read(tmp_path, host, host))
    override = "services:\n  db: {environment: {TZ: UTC}}\n"
    assert "merged" not in warnings(read(tmp_path, host, override))


def test_a_copy_into_a_directory_of_the_image_keeps_the_files_name(tmp_path: Path) -> None:
    dockerfile = "FROM postgres:16\nCOPY p.yml /opt\nENTRYPOINT exec patroni /opt/p.yml\n"
    found = project(tmp_path, pair("{build: .}"), {"Dockerfile": dockerfile, "p.yml": PATRONI_YML})
    assert (found.spec.sync, found.spec.patroni["ttl"]) == ("on", 25)


def test_raft_decides_which_containers_are_one_cluster(tmp_path: Path) -> None:
    services = "".join(
        f"  {name}:\n    image: patroni\n    environment:\n      PATRONI_RAFT_SELF_ADDR: {name}:2222\n"
        f"      PATRONI_RAFT_PARTNER_ADDRS: '{partners}'\n"
        for name, partners in (
            ("a", "b:2222,c:2222"),
            ("b", "a:2222,c:2222"),
            ("c", "a:2222,b:2222"),
            ("d", ""),
        )
    )
    found = project(tmp_path, services)
    assert (names(found), len(found.spec.dcs)) == (["a", "b", "c"], 3)
    assert "d was not imported" in warnings(found)


def test_members_of_etcd_count_although_their_variables_are_not_set(tmp_path: Path) -> None:
    hosts = ",".join(f"${{UNSET_HOST_{number}}}:2379" for number in range(3))
    found = project(tmp_path, pair(f"{{image: patroni, environment: {{PATRONI_ETCD3_HOSTS: '{hosts}'}}}}"))
    assert len(found.spec.dcs) == 3


def test_values_with_a_section_for_a_manager_are_not_taken_for_bitnamis(tmp_path: Path) -> None:
    values = REPLICATED + "patroni: {enabled: true, ttl: 40}\n"
    with pytest.raises(ConfigError, match="different cluster managers"):
        read(tmp_path, values)
    assert "were not read" in warnings(read(tmp_path, values, options=ImportOptions(system="patroni")))
    assert read(tmp_path, values.replace("true, ttl", "false, ttl")).spec.system == "streaming"


def test_a_switch_of_the_old_chart_among_new_keys_gets_a_warning(tmp_path: Path) -> None:
    assert "may be a single server" in warnings(
        read(tmp_path, REPLICATED + "readReplicas: {replicaCount: 1}\n")
    )
    assert "may be a single server" not in warnings(read(tmp_path, REPLICATED))


def test_values_of_a_single_server_are_recognised_by_the_image(tmp_path: Path) -> None:
    found = read(tmp_path, "auth: {username: shop}\nimage: {repository: bitnami/postgresql, tag: 16.4.0}\n")
    assert (found.spec.system, found.spec.version) == ("streaming", 16)


def test_another_operators_manifest_is_refused_by_its_kind(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="only Kubegres"):
        read(tmp_path, "apiVersion: kubegres.reactive-tech.io/v1\nkind: Kubegres\nspec: {replicas: 3}\n")


def test_an_haproxy_that_only_the_lab_has_gets_a_warning(tmp_path: Path) -> None:
    found = read(tmp_path, "patroni_cluster_name: a\nwith_haproxy_load_balancing: false\n")
    assert "your cluster has no HAProxy" in warnings(found)


def test_a_syntax_error_in_helm_values_is_reported_at_its_line(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r"0\.yml:3"):
        read(tmp_path, "architecture: replication\nreadReplicas:\n\treplicaCount: 2\n")


def test_a_scope_without_ascii_letters_leaves_the_default_name(tmp_path: Path) -> None:
    found = read(tmp_path, PATRONI_YML.replace("shop", "магазин"))
    assert (found.spec.name.isascii(), found.spec.sync) == (True, "on")
