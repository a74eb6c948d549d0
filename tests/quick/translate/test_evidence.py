"""An import reports how it knows each fact, refuses contradictions, and honours the options that settle them."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.importers.base import Action, At
from outlast._internal.base.errors import ConfigError
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.translate import importing
from outlast._internal.translate.cluster_file import cluster_text
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Basis, Fact, ImportOptions, Precedence
from outlast._internal.translate.importing import Imported, import_files
from outlast._internal.translate.this_machine import ThisMachine

Reader = Callable[[Draft, Callable[[int], At]], None]


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., Imported]:
    """Import one file with a reader that the test supplies, as a plugin would."""

    def run(read: Reader, text: str = "", **options: Any) -> Imported:
        file = tmp_path / "given"
        file.write_text(text or "x\n")

        class Given:
            name = "given"
            rank = 1

            def read(self, _source: object, draft: Draft) -> None:
                read(draft, lambda line: At(str(file), line, "key"))

        monkeypatch.setattr(importing, "importer_of", lambda *_: Given())
        return import_files([str(file)], ThisMachine(), options=ImportOptions(**options))

    return run


def cluster(system: str = "patroni", nodes: int = 3, **settings: Any) -> Reader:
    def read(draft: Draft, at: Callable[[int], At]) -> None:
        draft.claim(system, 9, at(1))
        for number in range(1, nodes + 1):
            draft.node(f"db{number}", "", None, at(2))
        for key, value in settings.items():
            draft.take(at(3), tuple(key.split(".")), value)

    return read


def plus(first: Reader, second: Callable[[Draft, Callable[[int], At]], object]) -> Reader:
    def read(draft: Draft, at: Callable[[int], At]) -> None:
        first(draft, at)
        second(draft, at)

    return read


def warnings(found: Imported) -> str:
    return "\n".join(map(str, found.warnings))


def test_each_fact_is_read_assumed_or_unknown(run) -> None:
    found = run(cluster(sync="quorum", sync_strict=True, sync_standbys=2))
    assert {fact.name: fact.evidence.basis for fact in found.facts} == {
        "manager": "read",
        "nodes": "read",
        "roles": "assumed",
        "sync": "read",
        "timing": "assumed",
        "version": "unknown",
    }
    assert found.fact("sync").value == "quorum, strict, 2 standbys"
    assert found.fact("sync").source.endswith("given:3")
    assert found.fact("timing").value == "ttl 30 s, loop_wait 10 s, retry_timeout 10 s"
    assert found.warnings == ()


@pytest.mark.parametrize("order", [1, -1])
def test_the_stronger_source_wins_in_any_order(run, order: int) -> None:
    def read(draft: Draft, at: Callable[[int], At]) -> None:
        for line, value, precedence in [(4, "off", Precedence.FILE), (5, "on", Precedence.OVERRIDE)][::order]:
            draft.take(at(line), ("sync",), value, precedence=precedence)

    found = run(plus(cluster(), read))
    assert (found.spec.sync, found.fact("sync").evidence.at.line) == ("on", 5)
    assert [note.at.line for note in found.of(Action.LEFT_OUT)] == [4]


@pytest.mark.parametrize(
    ("key", "first", "second"), [("sync", "on", "strict"), ("version", 16, 17), ("patroni.ttl", 40, 50)]
)
def test_equal_sources_that_disagree_on_a_fact_need_set(run, key: str, first: Any, second: Any) -> None:
    path = tuple(key.split("."))
    read = plus(cluster(**{key: first}), lambda draft, at: draft.take(at(9), path, second))
    with pytest.raises(ConfigError, match="given:3") as caught:
        run(read)
    assert caught.value.line == 9
    assert f"--set {key}={second}" in caught.value.hint
    (fact,) = (f for f in run(read, settings=(f"{key}={second}",)).facts if "read: --set" in f.source)
    assert str(second) in fact.value


def test_a_disagreement_on_another_key_is_a_warning(run) -> None:
    read = plus(cluster(database="a"), lambda draft, at: draft.take(at(9), ("database",), "b"))
    assert "database is b here, but a at" in warnings(run(read))


def test_two_managers_need_system(run) -> None:
    read = plus(cluster(**{"patroni.ttl": 40}), lambda draft, at: draft.claim("repmgr", 8, at(7)))
    with pytest.raises(ConfigError, match="different cluster managers") as caught:
        run(read)
    assert "--system repmgr" in caught.value.hint
    found = run(read, system="repmgr")
    assert found.spec.system == "repmgr"
    assert "the patroni settings are skipped" in warnings(found)
    assert run(read, settings=("system=repmgr",)).spec == found.spec


def test_an_unsupported_manager_needs_system(run) -> None:
    read = plus(cluster(), lambda draft, at: draft.unsupported_manager("Stolon", at(7)))
    with pytest.raises(ConfigError, match="managed by Stolon"):
        run(read)
    assert "failover with Stolon is not tested" in warnings(run(read, system="patroni"))


def test_a_file_that_names_no_manager_gets_a_warning(run) -> None:
    found = run(lambda draft, at: draft.service("haproxy", "lb", at(1)))
    assert found.fact("manager").evidence.basis is Basis.UNKNOWN
    assert "the cluster manager is unknown" in warnings(found)
    assert "the synchronous mode is unknown" in warnings(found)


def test_an_import_that_understood_nothing_fails(run) -> None:
    with pytest.raises(ConfigError, match="no servers or settings"):
        run(cluster(nodes=0))


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"system": "etcd"}, "not a PostgreSQL cluster manager"),
        ({"cluster": "other"}, "do not describe a cluster with that name"),
        ({"nodes": 2, "settings": ("nodes=3",)}, "conflicts with --nodes 2"),
        ({"settings": ("sync=sometimes",)}, "--set sync=sometimes"),
        ({"settings": ("duration=3s",)}, "unknown cluster setting"),
    ],
)
def test_an_option_that_cannot_be_honoured_is_refused(run, options: dict[str, Any], message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        run(cluster(), **options)


def test_cluster_chooses_among_the_files_of_two_clusters(tmp_path: Path) -> None:
    files = []
    for scope, node in (("shop", "a1"), ("shop", "a2"), ("blog", "b1"), ("blog", "b2")):
        files.append(str(tmp_path / f"{node}.yml"))
        Path(files[-1]).write_text(f"scope: {scope}\nname: {node}\n")
    with pytest.raises(ConfigError, match=r"two clusters|2 clusters") as caught:
        import_files(files, ThisMachine())
    assert "--cluster" in str(caught.value.hint)
    spec = import_files(files, ThisMachine(), options=ImportOptions(cluster="blog")).spec
    assert (spec.name, [node.name for node in spec.nodes]) == ("blog", ["b1", "b2"])


@pytest.mark.parametrize(
    ("stated", "options", "warning"),
    [
        ({"sync": "on"}, {"nodes": 1}, "only 0 can be synchronous"),
        ({"sync": "on", "sync_standbys": 2}, {"nodes": 2}, "only 1 can be synchronous"),
        (
            {"sync": "on", "sync_standbys": 2},
            {"settings": ("sync=off",)},
            "the lab uses asynchronous replication",
        ),
        ({"sync": "strict"}, {"settings": ("sync=on",)}, "strict synchronous mode, but the lab does not"),
        ({"sync": "on", "sync_standbys": 2}, {"settings": ("sync_standbys=1",)}, "specify 2 synchronous"),
    ],
)
def test_a_weaker_synchronous_mode_is_never_silent(run, stated, options, warning: str) -> None:
    assert run(cluster(**stated)).warnings == ()
    assert warning in warnings(run(cluster(**stated), **options))


@pytest.mark.parametrize(("value", "warns"), [("'ANY 1 (a)'", True), ("'*'", True), ("''", False)])
def test_a_left_out_line_that_turns_sync_on_is_a_warning(run, value: str, warns: bool) -> None:
    read = plus(cluster(), lambda draft, at: draft.leave_out(at(1), "not understood"))
    assert bool(run(read, f"synchronous_standby_names = {value}\n").warnings) is warns


def test_one_node_is_expanded_to_enough_synchronous_standbys(run) -> None:
    found = run(cluster(nodes=1, sync="strict", sync_standbys=3))
    assert (len(found.spec.nodes), found.fact("nodes").evidence.basis) == (4, Basis.ASSUMED)


def test_fewer_nodes_keep_the_primary(run) -> None:
    def read(draft: Draft, at: Callable[[int], At]) -> None:
        draft.nodes[2].role = "primary"
        draft.take(at(5), ("ports", "db2"), 5433)

    spec = run(plus(cluster(), read), nodes=2).spec
    assert ([node.name for node in spec.nodes], spec.primary().name) == (["db1", "db3"], "db3")


def test_an_unstated_key_gets_the_real_default(run) -> None:
    found = run(cluster("pg_auto_failover", version=16, production_version="16"))
    assert (found.spec.sync, found.fact("sync").source) == ("on", "assumed: pg_auto_failover's default")
    assert POSTGRESQL.of(found.spec).parameters == {"wal_retrieve_retry_interval": "5s", "wal_keep_size": 0}
    assert not found.spec.checksums
    assert run(cluster("pg_auto_failover", sync="off")).spec.sync == "off"


def test_a_rule_that_postgresql_cannot_load_is_left_out(run) -> None:
    rules = ["host all all <node_ip>/16 md5", "host all all 10.0.0.0/8 md5"]
    found = run(cluster(**{"postgresql.pg_hba": rules}))
    assert list(POSTGRESQL.of(found.spec).pg_hba) == rules[1:]
    assert "<node_ip> is not an IP address" in warnings(found)


def test_comments_hold_the_doubts_and_stay_comments(run, tmp_path: Path) -> None:
    def read(draft: Draft, at: Callable[[int], At]) -> None:
        draft.unknown(Fact.TIMING, "set inside the image")
        draft.warn(at(4), "a name\nfsync: off")

    found = run(plus(cluster(), read))
    file = tmp_path / "cluster.yaml"
    file.write_text(cluster_text(found, ["given"]))
    assert "[unknown: set inside the image]" in file.read_text()
    assert "given:4: a name fsync: off" in file.read_text()
    assert load_cluster(file) == found.spec


def test_a_replaced_manager_leaves_its_synchronous_default_but_not_its_tags(run) -> None:
    read = plus(cluster("pg_auto_failover"), lambda draft, _: draft.nodes[1].tags.update(own=True))
    found = run(read, system="repmgr")
    assert (found.spec.sync, found.spec.nodes[1].tags) == ("on", {})
    assert "repmgr does not support these tags on db2: own" in warnings(found)


@pytest.mark.parametrize(
    ("name", "nodes", "is_doubtful"), [("", 2, False), ("name: db1\n", 2, False), ("name: other\n", 3, True)]
)
def test_a_node_that_a_proxy_may_list_is_not_counted_twice_silently(
    tmp_path: Path, name: str, nodes: int, is_doubtful: bool
) -> None:
    patroni, haproxy = tmp_path / "patroni.yml", tmp_path / "haproxy.cfg"
    patroni.write_text(f"scope: shop\n{name}")
    servers = "".join(f"  server db{number} db{number}:5432 check port 8008\n" for number in (1, 2))
    haproxy.write_text(f"listen pg\n  mode tcp\n  option httpchk GET /primary\n{servers}")
    found = import_files([str(patroni), str(haproxy)], ThisMachine())
    assert len(found.spec.nodes) == nodes
    assert ("each counts as a separate node" in warnings(found)) is is_doubtful
    assert found.fact("nodes").evidence.basis is (Basis.ASSUMED if is_doubtful else Basis.READ)


def test_a_proxy_with_other_names_for_all_nodes_does_not_double_them(tmp_path: Path) -> None:
    for name in ("east", "west"):
        text = f"scope: shop\nname: {name}\npostgresql:\n  connect_address: {name}:5432\n"
        (tmp_path / f"patroni-{name}.yml").write_text(text)
    servers = "".join(f"  server s{number} 192.0.2.{number}:5432 check port 8008\n" for number in (1, 2))
    (tmp_path / "haproxy.cfg").write_text(f"listen pg\n  mode tcp\n  option httpchk GET /primary\n{servers}")
    found = import_files(sorted(map(str, tmp_path.iterdir())), ThisMachine())
    assert [node.name for node in found.spec.nodes] == ["east", "west"]
    assert "cannot match east, west to s1, s2" in warnings(found)
