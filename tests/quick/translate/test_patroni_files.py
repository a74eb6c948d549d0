"""Patroni's files are read by Patroni's own precedence and defaults."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml
from tests.quick.translate.test_importers import SAMPLES, Machine

from outlast._internal.base.errors import ConfigError
from outlast._internal.systems.patroni import settings
from outlast._internal.translate.evidence import ImportOptions
from outlast._internal.translate.importing import Imported, import_files


def read(directory: Path, *texts: str, cluster: str | None = None) -> Imported:
    files = [directory / f"file-{number}.yml" for number in range(len(texts))]
    for file, text in zip(files, texts, strict=True):
        file.write_text(text)
    return import_files([str(file) for file in files], Machine(), options=ImportOptions(cluster=cluster))


def node(dcs: str = "", local: str = "", *, name: str = "db1", scope: str = "shop", more: str = "") -> str:
    return f"scope: {scope}\nname: {name}\nbootstrap:\n  dcs: {{ {dcs} }}\npostgresql: {{ {local} }}\n{more}"


def warnings(found: Imported) -> str:
    return "\n".join(warning.text for warning in found.warnings)


def names(value: str) -> str:
    return f"parameters: {{synchronous_standby_names: '{value}'}}"


def test_parameters_are_those_that_patroni_itself_arrives_at(tmp_path: Path) -> None:
    from patroni.config import Config

    shared = "synchronous_commit: 'on', max_connections: 200, max_wal_senders: 1, work_mem: 8MB"
    own = "synchronous_commit: 'off', max_connections: 300, wal_level: logical"
    text = node(
        f"postgresql: {{use_slots: false, use_pg_rewind: false, parameters: {{{shared}}}}}",
        f"use_slots: true, use_pg_rewind: true, authentication: {{}}, parameters: {{{own}}}",
    )
    spec = read(tmp_path, text).spec
    config = Config(str(tmp_path / "file-0.yml"), validator=None)
    config.set_dynamic_configuration(config["bootstrap"]["dcs"])
    theirs = config["postgresql"]
    for name in ("synchronous_commit", "max_connections", "work_mem"):
        assert spec.postgresql.parameters[name] == theirs["parameters"][name]
    assert not {"max_wal_senders", "wal_level"} & set(spec.postgresql.parameters)
    assert (theirs["parameters"]["max_wal_senders"], theirs["parameters"]["wal_level"]) == (10, "hot_standby")
    assert spec.patroni["postgresql"] == {key: theirs[key] for key in ("use_slots", "use_pg_rewind")}
    assert settings.dynamic_document(spec, settings.timing(spec))["postgresql"]["use_slots"] is False


@pytest.mark.parametrize(
    ("dcs", "local", "expected"),
    [
        ("synchronous_mode: 'ON'", "", ("on", None, 1)),
        ("synchronous_mode: 1, synchronous_mode_strict: yes", "", ("strict", None, 1)),
        ("synchronous_mode: Quorum, synchronous_mode_strict: true", "", ("quorum", True, 1)),
        ("synchronous_mode: true, synchronous_node_count: '2'", "", ("on", None, 2)),
        ("synchronous_mode: '0', synchronous_mode_strict: true", "", ("off", None, 1)),
        (f"postgresql: {{{names('ANY 2 (*)')}}}", "", ("quorum", True, 2)),
        ("synchronous_mode: false", names("*"), ("strict", None, 1)),
        ("synchronous_mode: true", names("ANY 2 (*)"), ("on", None, 1)),
        (f"postgresql: {{{names('*')}}}", names(""), ("off", None, 1)),
    ],
)
def test_the_synchronous_mode_is_kept(dcs: str, local: str, expected: object, tmp_path: Path) -> None:
    spec = read(tmp_path, node(dcs, local), node(dcs, local, name="db2"), node(dcs, local, name="db3")).spec
    assert (spec.sync, spec.sync_strict, spec.sync_standbys) == expected


def test_an_ordinary_file_gets_patroni_s_defaults_without_a_warning(tmp_path: Path) -> None:
    found = read(tmp_path, node("ttl: 30", "bin_dir: /usr/pgsql-16/bin"), node(name="db2"))
    spec = found.spec
    assert (spec.sync, spec.watchdog, spec.checksums, spec.version) == ("off", False, False, 16)
    assert spec.patroni == {"postgresql": {"use_pg_rewind": False}}
    assert settings.timing(spec) == settings.PatroniTiming(30, 10, 10)
    assert not found.warnings


@pytest.mark.parametrize(
    ("text", "sync", "warning"),
    [
        (node(more="synchronous_mode: true"), "off", "Patroni ignores synchronous_mode in this section"),
        (
            node("postgresql: {synchronous_mode: true}"),
            "off",
            "Patroni ignores synchronous_mode in this section",
        ),
        (node("synchronous_mode: remote_apply"), "off", "treats it as off"),
        (node("synchronous_mode: '${SYNC}'"), "off", "--set sync="),
        (node(local=names("*")), "strict", "may promote a standby that is missing"),
        (node("standby_cluster: {host: far}"), "off", "standby cluster"),
        (node("pause: true"), "off", "paused"),
        (node(more="citus: {group: 0, database: a}"), "quorum", "Citus"),
        (
            node("synchronous_node_count: 0", more="citus: {group: 0, database: a}"),
            "off",
            "cannot form a quorum",
        ),
        (node("synchronous_mode: quorum, synchronous_node_count: 0"), "off", "cannot form a quorum"),
        (node(more="consul: {host: 'c:8500'}"), "off", "etcd instead of consul"),
        (node(more="tags: {noloadbalance: 'false'}"), "off", "quoted string"),
    ],
)
def test_what_may_surprise_is_a_warning(text: str, sync: str, warning: str, tmp_path: Path) -> None:
    found = read(tmp_path, text)
    assert found.spec.sync == sync
    assert warning in warnings(found)


@pytest.mark.parametrize("step", [1, -1])
def test_a_durability_setting_of_only_some_nodes_is_a_warning(step: int, tmp_path: Path) -> None:
    texts = [node(), node(local="parameters: {synchronous_commit: local}", name="db2")]
    assert "only some nodes set synchronous_commit" in warnings(read(tmp_path, *texts[::step]))


@pytest.mark.parametrize("step", [1, -1])
def test_the_live_configuration_replaces_all_of_bootstrap_dcs(step: int, tmp_path: Path) -> None:
    seed = node("ttl: 60, synchronous_mode: quorum, failsafe_mode: true", "use_pg_rewind: false")
    spec = read(tmp_path, *[seed, (SAMPLES / "show-config.yml").read_text()][::step]).spec
    assert (spec.sync, settings.timing(spec)) == ("on", settings.PatroniTiming(25, 5, 10))
    assert "failsafe_mode" not in spec.patroni
    assert spec.patroni["postgresql"] == {"use_pg_rewind": False}


def test_a_node_s_file_is_not_read_as_a_live_configuration() -> None:
    with pytest.raises(ConfigError, match="is a node's configuration file"):
        import_files([str(SAMPLES / "patroni-1.yml")], Machine(), format_="patronictl")


def test_a_file_with_nothing_but_bootstrap_dcs_is_recognised(tmp_path: Path) -> None:
    assert read(tmp_path, "bootstrap:\n  dcs: {synchronous_mode: true}\n").spec.sync == "on"


def test_the_live_configuration_is_recognised_as_json(tmp_path: Path) -> None:
    assert read(tmp_path, '{"loop_wait": 10, "synchronous_mode": "quorum"}').spec.sync == "quorum"


@pytest.mark.parametrize("step", [1, -1])
def test_files_that_disagree_on_timing_are_refused(step: int, tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="ttl"):
        read(tmp_path, *[node("ttl: 30"), node("ttl: 60", name="db2")][::step])


def test_files_of_two_scopes_need_a_choice(tmp_path: Path) -> None:
    texts = (node(), node("synchronous_mode: true", name="other1", scope="other"))
    with pytest.raises(ConfigError, match="shop, other") as caught:
        read(tmp_path, *texts)
    assert "--cluster" in str(caught.value.hint)
    spec = read(tmp_path, *texts, cluster="other").spec
    assert (spec.name, spec.sync, spec.nodes[0].name) == ("other", "on", "other1")


@pytest.mark.parametrize(
    "store", ["etcd3: {host: '127.0.0.1:2379'}", "raft: {self_addr: 'a:1', partner_addrs: ['b:1', 'c:1']}"]
)
def test_a_member_of_the_dcs_on_each_host_is_counted(store: str, tmp_path: Path) -> None:
    texts = [node(local=f"connect_address: 'db{n}:5432'", name=f"db{n}", more=store) for n in (1, 2, 3)]
    assert len(read(tmp_path, *texts).spec.dcs) == 3


@pytest.mark.parametrize(
    ("local", "version"),
    [
        ("bin_dir: /usr/lib/postgresql/16/bin, data_dir: /var/lib/postgresql/15/main", 16),
        ("bin_dir: /usr/bin, data_dir: /var/lib/pgsql/15/data", 15),
        ("data_dir: /data/postgresql0", None),
    ],
)
def test_the_version_comes_from_the_directories(local: str, version: int | None, tmp_path: Path) -> None:
    assert read(tmp_path, node(local=local)).spec.version == version


def test_spilo_s_default_for_pg_rewind_outranks_patroni_s(tmp_path: Path) -> None:
    variables = "{SCOPE: shop, SPILO_CONFIGURATION: 'bootstrap: {dcs: {ttl: 40}}'}"
    spec = read(tmp_path, f"services:\n  db: {{image: zalando/spilo-16, environment: {variables}}}\n").spec
    assert (spec.patroni["ttl"], spec.patroni["postgresql"]) == (40, {"use_pg_rewind": True})


def test_a_number_with_a_leading_zero_is_octal_as_in_patroni(tmp_path: Path) -> None:
    found = read(tmp_path, node(local="parameters: {log_file_mode: 0640}"))
    assert str(found.spec.postgresql.parameters["log_file_mode"]) == str(0o640)


@pytest.mark.parametrize("value", ['"no"', "'Off'", '"false"', "no", "off", '""'])
@pytest.mark.parametrize("tag", ["nofailover", "nosync"])
def test_a_quoted_tag_is_true_as_in_patroni(tmp_path: Path, tag: str, value: str) -> None:
    tagged = node(name="db2", more=f"tags: {{{tag}: {value}}}  # {tag}: 'no'")
    found = read(tmp_path, node(), tagged)
    is_set = bool(yaml.safe_load(tagged)["tags"][tag])
    assert bool(found.spec.nodes[1].tags.get(tag)) is is_set
    assert ("quoted string" in warnings(found)) is is_set


def test_synchronous_mode_with_a_count_of_zero_has_one_synchronous_standby(tmp_path: Path) -> None:
    spec = read(tmp_path, node("synchronous_mode: true, synchronous_node_count: 0")).spec
    assert (spec.sync, spec.sync_standbys) == ("on", 1)
