"""Plugins of other packages are found by their entry points, and a broken one leaves the rest working."""

import json
import os
from types import SimpleNamespace

import pytest
from forked import OUTLAST, run_python

from outlast._internal.base.config import load_cluster
from outlast._internal.base.registry import Plugin
from outlast._internal.lab.interfaces import credentials
from outlast._internal.systems.streaming.cluster import StreamingCluster
from outlast._internal.systems.streaming.system import StreamingSystem, users

GOOD = """
from outlast._internal.base.registry import Plugin
PLUGIN = Plugin(faults={"hiccup": ".faults:Hiccup"}, presets="presets/*.yaml")
"""
HICCUP = """
from outlast._internal.drill.faults.network.net_loss import NetLoss
class Hiccup(NetLoss):
    name = "hiccup"
"""


@pytest.fixture
def install(tmp_path):
    def install(name, init, **modules):
        (tmp_path / name / "presets").mkdir(parents=True)
        (tmp_path / name / "presets" / f"{name}-pair.yaml").write_text("system: streaming\nnodes: 2\n")
        for module, text in {"__init__": init, **modules}.items():
            (tmp_path / name / f"{module}.py").write_text(text)
        info = tmp_path / f"{name}-1.dist-info"
        info.mkdir()
        (info / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {name}\nVersion: 1\n")
        (info / "entry_points.txt").write_text(f"[outlast.plugins]\n{name} = {name}:PLUGIN\n")

    install("good", GOOD, faults=HICCUP)
    return install


@pytest.fixture
def outlast(tmp_path):
    def run(*arguments):
        return run_python(OUTLAST, *arguments, env={**os.environ, "PYTHONPATH": str(tmp_path)})

    return run


def listed(done, kind):
    assert done.returncode == 0, done.stderr
    return {one["name"] for one in json.loads(done.stdout)[kind]}


def test_the_parts_of_a_plugin_are_listed_and_can_be_used(install, outlast):
    done = outlast("ls", "faults", "--json")
    assert {"hiccup", "net_loss"} <= listed(done, "faults")
    assert done.stderr == ""
    assert outlast("validate", "good-pair").returncode == 0


@pytest.mark.parametrize(
    ("init", "line"),
    [
        ("import absent", "plugin bad is skipped: bad:PLUGIN cannot be imported: ModuleNotFoundError"),
        (
            "raise SystemExit('a\\nb')",
            "plugin bad is skipped: bad:PLUGIN cannot be imported: SystemExit: a b",
        ),
        ("PLUGIN = {}", "plugin bad is skipped: bad:PLUGIN is not an outlast.sdk.Plugin"),
        (
            GOOD.replace("hiccup", "net_loss"),
            "plugin bad: its fault net_loss is skipped: plugin generic already uses",
        ),
        (GOOD.replace("hiccup", "cough"), "plugin bad: its fault cough cannot be imported: ModuleNotFound"),
        (
            GOOD.replace('"hiccup": ".faults:Hiccup"', '"cough": 3'),
            "plugin bad: its fault cough is not a Fault",
        ),
        (
            GOOD.replace('hiccup": ".', 'cough": "good.'),
            "plugin bad: its fault cough declares a different name, hiccup",
        ),
        (GOOD.replace('{"hiccup": ".faults:Hiccup"}', "[1]"), "plugin bad is skipped: bad:PLUGIN cannot be"),
    ],
    ids=["import", "exit", "type", "taken", "part", "part-type", "part-name", "listing"],
)
def test_a_broken_plugin_gives_one_line_and_the_rest_works(install, outlast, init, line):
    install("bad", init)
    done = outlast("ls", "faults", "--json")
    assert {"hiccup", "net_loss"} <= listed(done, "faults")
    (warning,) = done.stderr.splitlines()
    assert warning.startswith(f"warning: {line}")


def test_a_name_in_use_is_reported_before_a_drill_that_could_mean_it(install, outlast):
    install("bad", GOOD.replace("hiccup", "host_power_off"))
    done = outlast("validate", "primary-power-off")
    assert done.returncode == 0
    assert "plugin bad: its fault host_power_off is skipped" in done.stderr


def test_a_drill_with_a_part_that_cannot_be_imported_is_refused(install, outlast, tmp_path):
    install("bad", GOOD.replace("hiccup", "cough"))
    drill = tmp_path / "drill.yaml"
    drill.write_text("workload: append\ntimeline: [{at: 1s, fault: cough, on: primary}]\n")
    done = outlast("drill", str(drill))
    assert done.returncode == 64
    assert "plugin bad: its fault cough cannot be imported" in done.stderr
    assert "Traceback" not in done.stderr


PARTS = """
from outlast import sdk
from outlast._internal.postgres.routes.libpq import LibpqRoute
from outlast._internal.postgres.workloads.base import SqlWorkload
from outlast._internal.systems.streaming.system import StreamingSystem
from good.faults import Hiccup

class Plain:
    pass

class NoViews(sdk.Route):
    kind, services, prepared = "mine", (), True

class NoService(LibpqRoute):
    kind, services = "mine", ("absent",)

class Raises(LibpqRoute):
    kind, name, rank = "mine", "mine", 0

    def views(self, *arguments):
        raise KeyError("oops")

    fits = read = views

class RaisingFault(Hiccup):
    name, unavailable_reason = "mine", Raises.views

class NoGenerator(SqlWorkload):
    name, statement = "mine", "SELECT 1"

class NoDeploy(sdk.System):
    pass

class Variant(StreamingSystem):
    name, compose = "mine", None

DURATION = sdk.ClusterSection("duration", int, "", annotation=int)
"""


@pytest.mark.parametrize(
    ("listing", "command", "line"),
    [
        ("traits={'mine': '.parts:Plain'}", "drill --help", "trait mine is not a SystemTraits"),
        ("drills={'mine': '.parts:Plain'}", "ls drills", "drill mine is not a Path"),
        ("workloads={'mine': '.parts:Plain'}", "ls workloads", "workload mine is not a Workload"),
        (
            "workloads={'mine': '.parts:NoGenerator'}",
            "ls workloads",
            "workload mine is missing checkers, generator",
        ),
        ("faults={'mine': '.parts:RaisingFault'}", "ls faults", "fault mine is skipped: KeyError"),
        ("routes={'mine': '.parts:NoViews'}", "validate switchover", "route mine is missing views"),
        (
            "routes={'mine': '.parts:NoService'}",
            "validate switchover",
            "route mine requires the service absent",
        ),
        (
            "routes={'mine': '.parts:LibpqRoute'}",
            "validate switchover",
            "route mine declares a different name, libpq",
        ),
        ("routes={'mine': '.parts:Raises'}", "validate switchover", "route mine is skipped: KeyError"),
        (
            "routes={'pgpool': '.parts:Raises'}",
            "validate pgpool",
            "route pgpool is skipped: the name is reserved",
        ),
        (
            "importers={'mine': '.parts:Plain'}",
            "import INI",
            "importer mine is missing name, rank, fits, read",
        ),
        ("importers={'mine': '.parts:Raises'}", "import INI", "importer mine is skipped: KeyError"),
        ("sections={'duration': '.parts:DURATION'}", "ls settings", "section duration conflicts with"),
        ("presets='preset/*.yaml'", "ls presets", "presets are missing: no file in"),
    ],
)
def test_a_part_with_a_mistake_does_not_break_other_commands(
    install, outlast, tmp_path, listing, command, line
):
    install("bad", f"from outlast.sdk import Plugin\nPLUGIN = Plugin({listing})", parts=PARTS)
    ini = tmp_path / "pgbouncer.ini"
    ini.write_text("[pgbouncer]\npool_mode = session\n")
    done = outlast(*(str(ini) if word == "INI" else word for word in command.split()))
    assert done.returncode == 0, done.stderr
    (warning,) = (each for each in done.stderr.splitlines() if each.startswith("warning: plugin"))
    assert warning.startswith(f"warning: plugin bad: its {line}")


@pytest.mark.parametrize(
    ("part", "line"),
    [
        ("Plain", "is not a System"),
        ("NoDeploy", "is missing attach, deploy, ports"),
        ("Variant", "has PostgreSQL servers (has-servers), so the plugin must declare its traits"),
    ],
)
def test_a_system_with_a_mistake_is_refused(install, outlast, part, line):
    init = f"from outlast.sdk import Plugin\nPLUGIN = Plugin(systems={{'mine': '.parts:{part}'}})"
    install("bad", init, parts=PARTS)
    done = outlast("validate", "mine")
    assert done.returncode == 64
    assert done.stderr.startswith(f"error: plugin bad: its system mine {line}")


def test_a_variant_of_streaming_needs_no_preset_and_can_refuse_the_inherited_export(
    install, outlast, tmp_path
):
    traits = "traits={'mine': 'outlast._internal.postgres.traits:SERVER_TRAITS'}"
    init = f"from outlast.sdk import Plugin\nPLUGIN = Plugin(systems={{'mine': '.parts:Variant'}}, {traits})"
    install("variant", init, parts=PARTS)
    assert outlast("validate", "mine").stdout == "mine: cluster mine: mine, 3 nodes\n"
    assert "cannot export mine" in outlast("export", "compose", "mine", "--out", str(tmp_path / "out")).stderr


@pytest.mark.parametrize(
    "listing", [{"faults": ".fault:Mine"}, {"drills": "/drills/*.yaml"}, {"presets": ""}]
)
def test_a_listing_that_cannot_be_a_pattern_is_refused(listing):
    with pytest.raises(TypeError, match=f"{next(iter(listing))} must be a"):
        Plugin(**listing)


def test_a_subclass_of_the_streaming_system_gets_its_own_cluster_type(tmp_path):
    class OwnCluster(StreamingCluster):
        pass

    class OwnSystem(StreamingSystem):
        cluster_type = OwnCluster

    spec = load_cluster("streaming")
    credentials.generate(tmp_path, users(spec))
    assert type(OwnSystem().attach(SimpleNamespace(folder=tmp_path), spec)) is OwnCluster
