"""What ``outlast assess`` makes of its arguments."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from tests.quick.translate.test_importers import Machine

from outlast._internal.assess.sources.subject import read_subject
from outlast._internal.base.config.document import Document
from outlast._internal.base.config.importers.registry import IMPORTERS
from outlast._internal.base.errors import ConfigError
from outlast._internal.places.attached.live_configuration import LiveConfiguration
from outlast._internal.systems.patroni.importers.patroni import PatroniImporter
from outlast._internal.systems.patroni.live_configuration import take_answers
from outlast._internal.translate.draft import Draft, DraftNode
from outlast._internal.translate.importing import import_files

PATRONI = "scope: shop\nname: db1\nbootstrap:\n  dcs:\n    ttl: 40\n"
COMPOSE = "services:\n  db1:\n    image: patroni\n    volumes: ['./patroni.yml:/etc/patroni.yml']\n"


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


async def test_options_override_a_preset_a_cluster_file_and_an_import() -> None:
    Path("own.yaml").write_text("services: [{name: lb, kind: haproxy}]\n")
    Path("patroni.yml").write_text(PATRONI)
    for source in ("patroni", "own.yaml", "patroni.yml"):
        spec = (await read_subject([source], settings=["sync=quorum", "profile=fast"], nodes=4)).spec
        assert (spec.system, spec.sync, spec.profile, len(spec.nodes)) == ("patroni", "quorum", "fast", 4)


async def test_what_an_import_assumes_is_a_warning() -> None:
    Path("patroni.yml").write_text(PATRONI)
    warnings = (await read_subject(["patroni.yml"])).warnings
    assert {warning.partition(":")[0] for warning in warnings} >= {"nodes", "sync", "version"}
    assert not any(warning.startswith(("timing", "manager")) for warning in warnings)


async def test_an_unknown_manager_is_refused_until_it_is_named() -> None:
    Path("pgbouncer.ini").write_text("[databases]\napp = host=db1\n[pgbouncer]\npool_mode = session\n")
    with pytest.raises(ConfigError, match="cannot determine the cluster manager") as refusal:
        await read_subject(["pgbouncer.ini"])
    assert "--system" in str(refusal.value.hint)
    assert (await read_subject(["pgbouncer.ini"], system="streaming")).spec.system == "streaming"


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["own.yaml"], "own.yaml:2: synk"),
        (["patroni", "own.yaml"], "the preset patroni cannot be combined with other sources"),
        (["patronni"], "no preset or file named"),
        (["drill.yaml"], "is a drill"),
        (["empty"], "contains no configuration file"),
    ],
)
async def test_a_mistake_is_named(arguments: list[str], message: str) -> None:
    Path("own.yaml").write_text("nodes: 2\nsynk: on\n")
    Path("drill.yaml").write_text("cluster: {postgresql: {parameters: {}}}\ntimeline: []\n")
    Path("empty").mkdir()
    with pytest.raises(ConfigError, match=message):
        await read_subject(arguments)


async def test_a_directory_stands_for_its_configuration_files() -> None:
    for name, text in {
        "a.yml": PATRONI,
        "b.yml": PATRONI.replace("db1", "db2"),
        "README.md": PATRONI,
    }.items():
        Path(name).write_text(text)
    subject = await read_subject(["."])
    assert [node.name for node in subject.spec.nodes] == ["db1", "db2"]
    assert subject.warnings[0].endswith(": a.yml, b.yml")


def test_patronis_answers_lose_their_addresses_commands_and_secrets() -> None:
    config = {
        "ttl": 40,
        "standby_cluster": {"host": "192.0.2.9", "restore_command": "hidden"},
        "postgresql": {
            "use_pg_rewind": True,
            "pre_promote": "/bin/hidden",
            "callbacks": {"on_start": "hidden"},
            "pg_hba": ["host all all 192.0.2.0/24 md5"],
            "parameters": {"archive_command": "hidden", "app.dsn": "hidden"},
        },
    }
    live = LiveConfiguration()
    take_answers(config, {"db.1": {"host": "192.0.2.1", "tags": {"nosync": True, "ip": "192.0.2.1"}}}, live)
    assert "hidden" not in repr(live) and "192.0.2" not in repr(live)
    assert json.loads(live.documents["patronictl"])["ttl"] == 40 and live.nodes["db-1"].tags == {
        "nosync": True
    }


async def test_a_replaced_importer_reads_what_a_container_mounts(monkeypatch: pytest.MonkeyPatch) -> None:
    class Stricter(PatroniImporter):
        def read_node(self, document: Document, file: str, draft: Draft, node: DraftNode | None) -> None:
            super().read_node(document, file, draft, node)
            assert node is not None
            node.tags["clonefrom"] = True

    Path("patroni.yml").write_text(PATRONI)
    Path("compose.yml").write_text(COMPOSE)
    monkeypatch.setitem(IMPORTERS, "patroni", Stricter())
    assert (await read_subject(["compose.yml"])).spec.nodes[0].tags == {"clonefrom": True}


@pytest.mark.parametrize(
    ("name", "text", "servers"),
    [
        ("compose.yml", "services:\n  db: {image: postgres}\n", 1),
        ("compose.yml", "services:\n  main: {image: postgres}\n  replica: {image: postgres}\n", 2),
        ("compose.yml", "services:\n  db: {image: postgres, deploy: {replicas: 2}}\n", 2),
        ("compose.yml", "services:\n  db: {image: patroni}\n  etcd: {image: etcd}\n", 1),
        ("values.yaml", "postgresql: {architecture: standalone}\n", 1),
        ("pgpool.conf", "backend_hostname0 = 'db'\n", 1),
    ],
)
async def test_servers_without_a_standby_are_imported_but_not_assessed(
    name: str, text: str, servers: int
) -> None:
    Path(name).write_text(text)
    imported = import_files([name], Machine())
    assert (len(imported.spec.nodes), imported.warnings[0]) == (servers, imported.unreplicated)
    with pytest.raises(ConfigError, match="one server" if servers == 1 else "no replication") as refusal:
        await read_subject([name])
    assert "--nodes" in str(refusal.value.hint)
    assert len((await read_subject([name], nodes=3)).spec.nodes) == 3


def test_an_unknown_image_may_set_up_replication() -> None:
    Path("compose.yml").write_text(
        "services:\n  main: {image: acme/postgres}\n  replica: {image: acme/postgres}\n"
    )
    assert import_files(["compose.yml"], Machine()).unreplicated is None
