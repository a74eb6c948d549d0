"""Patroni's own code judges how we parse its files, and the effective values that we compute."""

import os
import random
from unittest import mock

import pytest
import yaml
from sound_clusters import PATRONI, SECRET

from outlast._internal.deployment.formats.patroni import parse_int, read_local_settings, variable_settings
from outlast._internal.deployment.formats.yaml import YamlLimitError, read_yaml
from outlast._internal.deployment.model.patroni_dynamic import SHARED_PARAMETERS, PatroniDynamicConfig
from outlast._internal.deployment.model.patroni_local import ROLES, PatroniLocalConfig
from outlast._internal.systems.patroni.umask import kept_umask
from outlast.sdk import ConfigError, Source

with kept_umask():
    from patroni import global_config, utils
    from patroni.config import Config
    from patroni.dcs import AbstractDCS
    from patroni.postgresql.mpp import get_mpp
    from patroni.tags import Tags
    from patroni.watchdog.base import WatchdogConfig

SWITCHES = (True, False, "On", "off", "false", "YES", 1, 0, "", None)
NUMBERS = (-1, 0, 1, 2, 19, 20, 30, 300, "25", "0x20", "010", 2.5, "1e2", "16MB", "1GB", "1gb", "90s", "2min")
TIMEOUTS = (0, 2, 5, 9, 10, 19, 20, 21, "30", 60, 12.5)
POSTGRESQL = {
    "postgresql.use_slots": SWITCHES,
    "postgresql.use_pg_rewind": SWITCHES,
    "postgresql.bin_dir": ("/a", "/b"),
    "postgresql.data_dir": ("/absent/a", "/absent/b"),
    "postgresql.pg_hba": (["local all all peer"], ["host all all all md5", "local all all trust"], []),
    "postgresql.callbacks.on_start": ("a", "b"),
    "postgresql.callbacks.on_stop": ("a", "b"),
    "postgresql.parameters.fsync": SWITCHES,
    "postgresql.parameters.Work_Mem": NUMBERS,
    "postgresql.parameters.auto_explain.log_min_duration": NUMBERS,
    "postgresql.parameters.port": (5433,),
    "postgresql.parameters.wal_level": ("minimal", "replica", "Logical"),
    "postgresql.parameters.hot_standby": SWITCHES,
    "postgresql.parameters.wal_log_hints": SWITCHES,
    "postgresql.parameters.wal_keep_size": NUMBERS,
    "postgresql.parameters.max_connections": NUMBERS,
    "postgresql.parameters.max_wal_senders": NUMBERS,
}
DYNAMIC = {
    **POSTGRESQL,
    **dict.fromkeys(("ttl", "loop_wait", "retry_timeout"), TIMEOUTS),
    **dict.fromkeys(("pause", "failsafe_mode", "synchronous_mode_strict"), SWITCHES),
    **dict.fromkeys(
        ("synchronous_node_count", "maximum_lag_on_failover", "maximum_lag_on_syncnode"), NUMBERS
    ),
    **dict.fromkeys(("primary_start_timeout", "master_start_timeout", "master_stop_timeout"), NUMBERS),
    "member_slots_ttl": NUMBERS,
    "synchronous_mode": (*SWITCHES, "quorum", "Quorum", "strict"),
    "standby_cluster.host": ("", "", "far"),
    "watchdog.mode": ("required",),
}
LOCAL = {
    **POSTGRESQL,
    **{f"bootstrap.dcs.{key}": values for key, values in DYNAMIC.items()},
    **dict.fromkeys(("tags.nofailover", "tags.nosync", "tags.nostream"), SWITCHES),
    **dict.fromkeys(("tags.failover_priority", "tags.sync_priority"), NUMBERS),
    "ttl": (99,),
    "namespace": ("/db/", "a//b"),
    "citus.group": (0, 1, "2"),
    "citus.database": ("shop",),
    "watchdog.mode": ("Required", "require", "AUTO", "automatic", "off", False, True, "requird", None),
    "watchdog.safety_margin": (-1, 0, 7),
    "postgresql.authentication.rewind.username": ("a", "b"),
}
VARIABLES = {
    "PATRONI_NAME": "other",
    "PATRONI_SCOPE": "billing",
    "PATRONI_NAMESPACE": "/x",
    "PATRONI_CITUS_GROUP": "3",
    "PATRONI_POSTGRESQL_BIN_DIR": "/c",
    "PATRONI_POSTGRESQL_DATA_DIR": "",
    "PATRONI_POSTGRESQL_USE_PG_REWIND": "true",
    "PATRONI_SUPERUSER_PASSWORD": "changed",
    "PATRONI_REWIND_USERNAME": "c",
    "PATRONI_ETCD3_HOSTS": "'a:1', 'b:2'",
    "PATRONI_RESTAPI_ALLOWLIST": "[10.0.0.1]",
}


def random_document(generator, choices, share):
    document = {}
    for name, values in choices.items():
        if generator.random() < share:
            start, separator, parameter = name.partition(".parameters.")
            *sections, key = [*start.split("."), "parameters", parameter] if separator else name.split(".")
            section = document
            for inner in sections:
                section = section.setdefault(inner, {})
            section[key] = generator.choice(values)
    return document


def dynamic_values(ours):
    return {
        "is_paused": ours.is_paused,
        "is_standby_cluster": ours.is_standby_cluster,
        "is_synchronous_mode": ours.is_synchronous,
        "is_synchronous_mode_strict": ours.is_strict,
        "synchronous_node_count": ours.synchronous_node_count,
        "maximum_lag_on_failover": ours.maximum_lag_on_failover_bytes,
        "maximum_lag_on_syncnode": ours.maximum_lag_on_syncnode_bytes,
        "primary_start_timeout": ours.primary_start_timeout_s,
        "primary_stop_timeout": ours.primary_stop_timeout_s,
        "member_slots_ttl": ours.member_slots_ttl_s,
        "use_slots": ours.uses_slots,
    }


def leader_key_of(config):
    class PathsOnly(AbstractDCS):
        pass

    PathsOnly.__abstractmethods__ = frozenset()
    return PathsOnly(config.copy(), get_mpp(config)).leader_path


def comparable(value):
    """Patroni stores the parameters that it validates as numbers, and calls its default level hot_standby."""
    number = utils.parse_int(value)
    return str(value).replace("hot_standby", "replica") if number is None else number


@pytest.mark.parametrize("seed", range(6))
def test_effective_values_equal_patronis_own(tmp_path, seed):
    generator = random.Random(seed)
    for _ in range(10):
        extras = [
            {"tags": {"clonefrom": True}} | random_document(generator, LOCAL, share) for share in (0.6, 0.2)
        ]
        texts = [
            PATRONI.replace("@", "1").replace("    synchronous_mode: true\n", ""),
            *map(yaml.safe_dump, extras),
        ]
        for number, text in enumerate(texts):
            (tmp_path / f"{number}.yml").write_text(text)
        variables = {name: value for name, value in VARIABLES.items() if generator.random() < 0.3}
        with mock.patch.dict(os.environ, variables, clear=True):
            theirs = Config(str(tmp_path))
        assert theirs.set_dynamic_configuration(theirs["bootstrap"]["dcs"])
        sources = [Source(f"{number}.yml", text) for number, text in enumerate(texts)]
        local = PatroniLocalConfig(read_local_settings(sources, variable_settings(variables)))
        dynamic = PatroniDynamicConfig(local.seed)

        assert_same_dynamic_values(dynamic, theirs)
        assert_same_local_values(local, dynamic, theirs)
        assert_same_server_values(local, dynamic, theirs["postgresql"])


def assert_same_dynamic_values(dynamic, theirs):
    shared = type(global_config)()
    shared.update(None, theirs.dynamic_configuration)
    ours = dynamic_values(dynamic)
    assert ours == {name: getattr(shared, name) for name in ours}
    assert dynamic.timing == {key: theirs[key] for key in dynamic.timing}
    assert dynamic.has_failsafe == shared.check_mode("failsafe_mode")
    assert dynamic.is_quorum == (shared.is_synchronous_mode and shared.is_quorum_commit_mode)


def assert_same_local_values(local, dynamic, theirs):
    class Member(Tags):
        tags = Tags._filter_tags(theirs["tags"])

    member, watchdog = Member(), WatchdogConfig(theirs)
    assert (local.name.text, local.leader_key) == (theirs["name"], leader_key_of(theirs))
    assert local.may_lead != member.nofailover
    assert (local.barring_tag("sync") is not None, not local.streams) == (member.nosync, member.nostream)
    assert local.watchdog_mode == watchdog.mode
    assert local.watchdog_timeout_s(dynamic.timing["ttl"]) == watchdog.timeout
    assert local.document["etcd3"] == theirs["etcd3"]
    assert local.settings["restapi.allowlist"].value == theirs["restapi"].get("allowlist")


def assert_same_server_values(local, dynamic, theirs):
    section = local.postgresql(dynamic)
    for key in ("use_pg_rewind", "bin_dir", "data_dir", "pg_hba", "callbacks"):
        assert section[key].value == theirs.get(key)
    assert {role: local.login(role).root.value for role in ROLES} == {
        role: theirs["authentication"].get(role) for role in ROLES
    }
    defaults = {name: value for name, value in SHARED_PARAMETERS.items() if value is not None}
    ours = defaults | {name: at.value for name, at in section.below("parameters").entries.items()}
    assert {name: comparable(value) for name, value in ours.items()} == {
        name.lower(): comparable(value) for name, value in theirs["parameters"].items()
    }


@pytest.mark.parametrize("unit", ["", "s", "MB"])
def test_numbers_are_parsed_as_patroni_parses_them(unit):
    values = (
        *NUMBERS,
        *SWITCHES,
        "08",
        " 5 min ",
        "1.5GB",
        ".5h",
        "-0x1f",
        "+3",
        "1e",
        "1500ms",
        "512kB",
        "1_0",
    )
    assert [parse_int(value, unit) for value in values] == [
        utils.parse_int(value, unit or None) for value in values
    ]


def read(text):
    return read_yaml(Source("db.yml", text), "patroni")


def test_we_accept_exactly_the_texts_that_patronis_parser_accepts():
    generator = random.Random(0)
    sound = "a: &x {b: [1, off], c: 'd'}\ne:\n  <<: *x\n  f: |\n    g\n  h:\n  - i: 010\n"
    for _ in range(600):
        text = sound
        for _ in range(generator.randint(1, 2)):
            index = generator.randrange(len(text))
            text = (
                text[:index]
                + generator.choice("\t\n :#-,?!&*[]{}'\"|>%@=\ufeff\x07")
                + text[index + generator.randint(0, 1) :]
            )
        try:
            theirs = yaml.safe_load(text)
        except yaml.YAMLError:
            theirs = None
        if isinstance(theirs, dict):
            assert read(text).data == theirs, text
        else:
            with pytest.raises(ConfigError):
                read(text)


@pytest.mark.parametrize("seed", range(5))
def test_comments_spacing_and_the_order_of_sections_change_nothing(seed):
    generator, text = random.Random(seed), PATRONI.replace("@", "1")
    sections = list(yaml.safe_load(text).items())
    generator.shuffle(sections)
    rewritten = yaml.safe_dump(dict(sections), sort_keys=False, indent=generator.randint(2, 6), width=999)
    remarks = ("", "  ", "  # ttl: 5", "\n", "\n# pause: true")
    rewritten = "".join(f"{line}{generator.choice(remarks)}\n" for line in rewritten.splitlines())
    assert {name: at.value for name, at in read(rewritten).entries.items()} == {
        name: at.value for name, at in read(text).entries.items()
    }


def test_a_merged_key_has_the_line_of_its_anchor():
    file = read("base: &base\n  a: 1\n  b: 2\nown:\n  <<: *base\n  b: 3\n  b: 4\n")
    assert [(at.line, at.value) for at in (file.entries["own.a"], file.entries["own.b"])] == [(2, 1), (7, 4)]
    assert [(at.key, at.line) for at in file.repeated] == [("b", 6)]


def test_a_key_with_dots_is_not_a_section():
    local = PatroniLocalConfig(read_local_settings([Source("db.yml", "watchdog.mode: required\n")]))
    assert local.watchdog_mode == "automatic"


@pytest.mark.parametrize(
    "value", [f"*{SECRET}", f"!{SECRET}", f"!{SECRET}!x", f"'{SECRET}", f"!!int {SECRET}"]
)
def test_a_syntax_error_does_not_quote_a_password(value):
    with pytest.raises(ConfigError) as refused:
        read(f"name: db1\npassword: {value}\n")
    assert SECRET not in f"{refused.value} {refused.value.hint}"


def test_nesting_that_would_overflow_the_stack_is_an_error():
    with pytest.raises(ConfigError, match="nested more than 32 levels"):
        read("a:\n" + "- " * 50_000)


@pytest.mark.parametrize(
    ("text", "limit"),
    [
        ("a: &a [*a]", "32 levels"),
        (
            "a0: &a0 [x]\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(60)),
            "20,000 values",
        ),
    ],
    ids=["cycle", "doubling"],
)
def test_aliases_that_expand_without_bound_are_refused(text, limit):
    with pytest.raises(YamlLimitError, match=f"more than {limit}"):
        read(text)


@pytest.mark.parametrize(
    ("section", "expected"),
    [
        ("etcd3: {hosts: 'a, b:2479', protocol: https}", [("a", 2379, "https"), ("b", 2479, "https")]),
        ("etcd: {hosts: [a, '[::1]:4001'], port: 2479}", [("a", 2479, "http"), ("::1", 4001, "http")]),
        ("etcd: {host: 'a:1', url: 'https://user:secret@b'}", [("b", 2379, "https")]),
        ("etcd3: {srv: example.org}", []),
        ("etcd3: {host: a}\nconsul: {token: x}", [("127.0.0.1", 8500, "http")]),
        ("zookeeper: {hosts: 'a:2181,b:2182/root'}", [("a", 2181, ""), ("b", 2182, "")]),
        ("raft: {self_addr: 'a:1', partner_addrs: ['b:1', 'a:1']}", [("b", 1, ""), ("a", 1, "")]),
    ],
)
def test_the_endpoints_of_the_dcs_get_their_defaults(section, expected):
    local = PatroniLocalConfig(read_local_settings([Source("db.yml", section)]))
    assert [(endpoint.host, endpoint.port, endpoint.scheme) for endpoint in local.dcs_endpoints] == expected


def test_an_older_release_keeps_its_timeouts_and_lacks_newer_settings():
    stated = {"ttl": 10, "synchronous_mode": "quorum", "failsafe_mode": True}
    old, new = PatroniDynamicConfig.of(stated, "2.1.7"), PatroniDynamicConfig.of(stated, "4.0.0")
    assert (old.timing["ttl"], old.is_synchronous, old.has_failsafe) == (10, False, False)
    assert (new.timing["ttl"], new.is_quorum, new.has_failsafe) == (20, True, True)


@pytest.mark.parametrize(("version", "is_quorum"), [("3.3.2", False), ("4.0.0", True)])
def test_citus_turns_synchronous_mode_on(version, is_quorum):
    local = PatroniLocalConfig(
        read_local_settings([Source("db.yml", "citus: {group: 0, database: a}")]), version
    )
    dynamic = PatroniDynamicConfig(local.seed, version)
    assert (local.can_bootstrap, dynamic.is_synchronous, dynamic.is_quorum) == (True, True, is_quorum)
