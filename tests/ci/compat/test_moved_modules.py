"""Every module of a release can be imported under its old name."""

import pickle
import pkgutil
import subprocess
import sys
from importlib import import_module
from importlib.resources import files
from pathlib import Path
from unittest.mock import patch

import pytest
from public_surface import released_names
from tests.quick.translate.test_importers import Machine

from outlast._internal.base.timeout_scaling import scaled
from outlast.moved import successors

RELEASED = released_names()


def python(*arguments):
    return subprocess.run([sys.executable, *arguments], capture_output=True, text=True, timeout=scaled(120))


def test_every_released_module_function_and_class_can_be_imported():
    assert "create_topics" in RELEASED["raftlog.kafka.requests"]
    check = """import importlib, sys
for module, *names in map(str.split, sys.argv[1:]):
    importlib.import_module(module)
    [print(module, name) for name in names if not hasattr(importlib.import_module(module), name)]"""
    done = python("-c", check, *(" ".join([module, *names]) for module, names in RELEASED.items()))
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


def test_the_table_points_at_modules_that_exist():
    for name in {name for names in successors().values() for name in names if "=" not in name}:
        assert import_module(name.partition(":")[0]).__spec__.origin.endswith(".py"), name


def test_a_module_that_moved_is_one_object_under_both_names():
    import outlast.systems.patroni.watchdog
    from outlast.faults import net_loss

    assert net_loss is import_module("outlast._internal.drill.faults.network.net_loss")
    assert outlast.systems.patroni.watchdog is import_module("outlast._internal.systems.patroni.watchdog")


def test_a_module_that_became_a_package_keeps_its_names():
    from outlast.checkers.availability import Availability

    assert Availability is import_module("outlast.checkers.availability.success_rate").Availability


@pytest.mark.parametrize("package", ["systems", "plugins"])
def test_a_program_runs_under_its_old_name(package):
    """A lab that an earlier release started has such command lines in its files."""
    old = python("-m", f"outlast.{package}.pgpool.command")
    new = python("-m", "outlast._internal.systems.pgpool.command")
    assert new.returncode != 0
    assert (old.returncode, old.stderr.splitlines()[-1]) == (new.returncode, new.stderr.splitlines()[-1])


@pytest.mark.parametrize(
    ("old", "new", "name"),
    [("run.drill", "drill.run.drill", "run_drill"), ("api", "frontends.api", "cluster")],
    ids=["split", "documented"],
)
def test_a_patch_under_an_old_name_takes_effect_and_is_undone(old, new, name):
    modules = [import_module(f"outlast.{old}"), import_module(f"outlast._internal.{new}")]
    original = getattr(modules[1], name)
    with patch(f"outlast.{old}.{name}") as fake:
        assert [getattr(module, name) for module in modules] == [fake, fake]
    assert [getattr(module, name) for module in modules] == [original, original]


def test_a_renamed_class_keeps_its_old_name_also_in_a_pickle():
    new = import_module("outlast._internal.results.history.history").LogExcerpt
    assert pickle.loads(b"coutlast.history.history\nSaid\n.") is new


def test_an_old_package_still_leads_to_its_modules_and_data_files():
    assert (
        python("-c", "import outlast; outlast.errors.ConfigError; outlast.history.store.load_run").stderr
        == ""
    )
    assert files("outlast.plugins.patroni").joinpath("presets/patroni.yaml").is_file()
    assert b"system: patroni" in pkgutil.get_data("outlast.plugins.patroni", "presets/patroni.yaml")


def test_a_directory_that_an_upgrade_left_behind_does_not_hide_an_old_package(tmp_path):
    (tmp_path / "config/__pycache__").mkdir(parents=True)
    code = "import outlast, sys; outlast.__path__.append(sys.argv[1]); from outlast.config import ClusterSpec"
    assert python("-c", code, tmp_path).stderr == ""


def test_a_patch_of_a_renamed_function_takes_effect_and_is_undone():
    health = import_module("outlast._internal.lab.clusters.health")
    original = health.wait_until_healthy
    with patch("outlast.clusters.health.wait_until_whole") as fake:
        assert health.wait_until_healthy is fake
    assert health.wait_until_healthy is original


def test_a_module_that_never_existed_is_not_found():
    with pytest.raises(ModuleNotFoundError):
        import_module("outlast.systems.patroni.nonsense")


@pytest.mark.parametrize(
    ("old", "new", "name"),
    [
        ("kafka.requests", "kafka.topic_requests", "create_topics"),
        ("kafka.broker", "kafka.produces", "Traffic"),
        ("kafka.group_requests", "kafka.coordinator_requests", "find_coordinator"),
        ("kafka.group_requests", "kafka.group_admin_requests", "list_groups"),
        ("testing.conformance", "conformance", "run_file"),
        ("testing.scenario", "scenario", "ScenarioCluster"),
    ],
)
def test_raftlog_keeps_its_old_names(old, new, name):
    assert getattr(import_module(f"raftlog.{old}"), name) is getattr(import_module(f"raftlog.{new}"), name)


def test_the_released_compose_helpers_still_work(tmp_path):
    from outlast.config.importers.base import At, Source
    from outlast.config.importers.compose_environment import take_node_variable
    from outlast.config.importers.compose_files import read_files
    from outlast.config.importers.draft import Draft, DraftNode

    (tmp_path / ".env").write_text("OTHER=db.yml\n")
    (tmp_path / "compose.yml").write_text("include: [$OTHER]\n")
    (tmp_path / "db.yml").write_text("services: {}\n")
    files = read_files(Source.read(str(tmp_path / "compose.yml")))
    assert [Path(source.file).name for source, _ in files] == ["compose.yml", "db.yml"]

    at = At("compose.yml", 1, "")
    draft, node = Draft(Machine()), DraftNode("db", at)
    variables = {"ETCD_HOSTS": "a,b:1", "REPMGR_PRIMARY_HOST": "db", "SCOPE": "shop", "PGUSER": "shop"}
    for assignment in (variables | {"PGVERSION": "17", "POSTGRESQL_MAX_CONNECTIONS": "50"}).items():
        assert take_node_variable(draft, node, {"db"}, at, assignment)
    assert (list(draft.dcs), node.role) == (["a:2379", "b:1"], "primary")
