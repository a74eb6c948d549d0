"""A third party's system has its own section of the cluster file, which works like a built-in one."""

import json
import os
import shutil
import subprocess
import sys

import pytest

from outlast._internal.base.config import ClusterSpec, DrillSpec, to_document
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.frontends.cli import main
from outlast._internal.results.history.history import History
from outlast._internal.results.history.sketch import sketch
from outlast._internal.results.history.store import RunDocument, save_run

FILES = {
    "store/__init__.py": """
from outlast._internal.base.registry import Plugin
PLUGIN = Plugin(
    systems={"store": ".system:SYSTEM"},
    traits={"store": ".section:TRAITS"},
    sections={"store": ".section:SECTION"},
)
WRONG = Plugin(sections={"misnamed": ".section:SECTION"})
""",
    "store/section.py": """
from pydantic import Field
from outlast._internal.base.config.fields import Size, Switch
from outlast._internal.base.config.sections import ClusterSection, settings_class
from outlast._internal.base.config.traits import SystemTraits

@settings_class
class StoreSettings:
    fsync: Switch = Field(default=True, description="sync every write")
    quorum: Size = Field(default=2, description="votes for a failover")

SECTION = ClusterSection("store", StoreSettings, "settings of every node")
TRAITS = SystemTraits(node_prefix="store", routes=("direct",), builds=("stored",))
""",
    "store/system.py": "raise AssertionError('reading a cluster file must not import the system')",
    "store-1.dist-info/METADATA": "Metadata-Version: 2.1\nName: store\nVersion: 1\n",
    "store-1.dist-info/entry_points.txt": "[outlast.plugins]\nstore = store:PLUGIN\nwrong = store:WRONG\n",
    "typo.yaml": "system: store\nstore:\n  fsync: off\n  quorom: 3\n",
    "drill.yaml": "route: direct\ncluster: {system: store, store: {quorum: 3}}\n",
}
PRELUDE = """
import dataclasses, json, pathlib, sys, pydantic
from outlast._internal.base.config import *
from outlast._internal.base.errors import OutlastError

def refusal(call, *arguments):
    try:
        call(*arguments)
    except OutlastError as error:
        return f"{error.message} ({error.hint})"
"""


@pytest.fixture
def evaluate(tmp_path):
    """Install the plugin, and return a function that runs statements and returns the value of an expression."""
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)

    def run(statements, expression):
        done = subprocess.run(
            [sys.executable, "-c", f"{PRELUDE}\n{statements}\nprint(json.dumps({expression}))"],
            env={**os.environ, "PYTHONPATH": str(tmp_path)},
            cwd=tmp_path,
            capture_output=True,
            text=True,
            timeout=scaled(60),
        )
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    return run


def test_a_section_is_set_by_a_drill_and_by_overrides_and_is_read_back(evaluate):
    statements = """
from store.section import SECTION
from outlast._internal.base.config.writing import written, written_drill
drill = load_drill("drill.yaml")
spec = load_cluster(drill.cluster.preset, ["store.fsync=off", "bin.stored=/opt/x"], needs=drill.cluster)
assert (SECTION.of(spec).quorum, SECTION.of(spec).fsync) == (3, False)
assert dataclasses.replace(spec, nodes=5).store == SECTION.of(spec)
pathlib.Path("lab.json").write_text(json.dumps(to_document(spec)))
pathlib.Path("lab.yaml").write_text(written(spec))
assert read_stored_cluster(pathlib.Path("lab.json")) == load_cluster("lab.yaml") == spec
pathlib.Path("again.yaml").write_text(written_drill(drill, spec))
needs = load_drill("again.yaml").cluster
assert load_cluster(needs.preset, needs=needs) == spec
"""
    document = evaluate(statements, "to_document(spec)")
    assert document["store"] == {"fsync": False, "quorum": 3}
    assert [node["name"] for node in document["nodes"]] == ["store-1", "store-2", "store-3"]


def test_mistakes_are_refused_with_their_place(evaluate):
    typo, value, system, foreign = evaluate(
        "from outlast._internal.lab.clusters.spec_refusal import ignored_section",
        """[refusal(load_cluster, "typo.yaml"), refusal(load_cluster, "store", ["store.quorum=0"]),
        refusal(load_cluster, "store", ["system=stor"]), ignored_section(ClusterSpec(store={"quorum": 3}))]""",
    )
    assert typo == "typo.yaml:4: store.quorom: unknown setting (did you mean 'quorum'?)"
    assert value.startswith("--set store.quorum=0: store.quorum: must be a whole number from 1")
    assert system.endswith("attached, store, got the string 'stor' (did you mean 'store'?)")
    assert foreign.startswith("store.quorum would have no effect, because this cluster runs patroni")


def test_a_section_is_listed_and_is_in_the_schema_unless_its_key_is_wrong(evaluate):
    rows, schema = evaluate(
        "from outlast._internal.base.config.settings import settings",
        """[[(row.scope, row.key, row.default) for row in settings()],
        pydantic.TypeAdapter(ClusterSpec).json_schema()["properties"]]""",
    )
    assert ["cluster", "store.quorum", 2] in rows
    assert list(schema["store"]["properties"]) == ["fsync", "quorum"]
    assert "store" in schema["system"]["enum"]
    assert not {"misnamed", "sections"} & {
        *schema,
        *(key for scope, key, _ in rows if scope == "cluster"),
    }


def test_a_built_in_cluster_is_loaded_without_other_plugins_or_a_driver(evaluate):
    document, modules = evaluate(
        """
cluster, drill = split_overrides(["patroni.ttl=40", "route=haproxy"])
spec, _ = load_cluster("patroni-3dcs", cluster), stored_drill({}, "", drill)
""",
        "[to_document(spec), list(sys.modules)]",
    )
    assert "store" not in document
    assert not {"store", "psycopg", "outlast._internal.lab.interfaces.base"} & set(modules)


def test_stored_documents_outlive_the_plugin(evaluate, tmp_path):
    cluster, drill = evaluate(
        "", '[to_document(load_cluster("store")), to_document(load_drill("drill.yaml"))]'
    )
    shutil.rmtree(tmp_path / "store-1.dist-info")
    (tmp_path / "lab.json").write_text(json.dumps(cluster))
    route, rerun, lab = evaluate(
        f"drill = {drill!r}",
        """[stored_drill(drill, "run.json", offline=True).route, refusal(stored_drill, drill, "run.json"),
        refusal(read_stored_cluster, pathlib.Path("lab.json"))]""",
    )
    assert route == "direct"
    assert "unknown cluster setting 'store'" in rerun
    assert lab == "the system store is not installed (reinstall the plugin that provides it)"


@pytest.mark.parametrize("command", ["check", "report"])
def test_a_stored_run_opens_without_its_plugin(command, tmp_path, capsys):
    cluster = {**to_document(ClusterSpec()), "system": "store", "store": {"quorum": 3}}
    drill = to_document(DrillSpec(checks={"by_priority": True}))
    drill |= {"route": "direct", "cluster": {"preset": "store", "store": {"quorum": 3}}}
    document = RunDocument(
        "gone", "store", "fast", 1, "", "", "unknown", cluster=cluster, drill=drill, notes={"model_s": 30}
    )
    save_run(tmp_path / "gone", History(sketch("0 does tick")), document)
    assert main.run([command, str(tmp_path / "gone")]) == 2
    printed = capsys.readouterr()
    assert "gone" in printed.out
    assert "error" not in printed.err
