"""A missing extra gives its install command and exit code 64, never a traceback."""

from __future__ import annotations

import re
import shlex
import subprocess
import tomllib
from pathlib import Path
from types import SimpleNamespace

import pytest
from forked import run_python

from outlast._internal.base import extras
from outlast._internal.experiments.suites.suite import skipped_report

PROJECT = tomllib.loads(Path("pyproject.toml").read_text())["project"]
OPTIONAL = PROJECT["optional-dependencies"]

WITHOUT = """
import sys
from importlib.machinery import PathFinder

class Without:
    find_distributions = PathFinder.find_distributions

    @staticmethod
    def find_spec(name, path=None, target=None):
        return None if name.split(".")[0] in {absent} else PathFinder.find_spec(name, path, target)

assert not {absent} & sys.modules.keys(), "the core has imported an optional package"
sys.meta_path[sys.meta_path.index(PathFinder)] = Without
"""
"""Hides modules from the import system, as if they were not installed."""

OUTLAST = "from outlast._internal.frontends.cli.main import run; sys.exit(run(sys.argv[1:]))"
RAFTLOG = "from raftlog.cli import main; sys.exit(main(sys.argv[1:]))"


def run_without(
    absent: tuple[str, ...], code: str, arguments: list[str], state: Path
) -> subprocess.CompletedProcess[str]:
    """Run a program in a Python that lacks modules."""
    program = WITHOUT.format(absent=set(absent)) + code
    return run_python(
        program,
        *arguments,
        env={"OUTLAST_STATE": str(state), "PATH": "/usr/bin:/bin", "HOME": str(state)},
    )


def test_the_extras_are_those_of_the_distribution() -> None:
    assert set(extras.EXTRAS) == set(OPTIONAL) - {"all", "dev"}
    everything = OPTIONAL["all"][0]
    assert everything == f"outlast[{','.join(sorted(extras.EXTRAS))}]"
    for extra, modules in extras.EXTRAS.items():
        assert len(modules) == len(OPTIONAL[extra]), extra


@pytest.mark.parametrize(
    ("extra", "arguments"),
    [
        ("docker", ["up", "--runtime", "docker"]),
        ("docker", ["suite", "failover", "--runtime", "docker"]),
        ("docker", ["campaign", "postgres-kill", "--runtime", "docker"]),
        ("raftlog", ["up", "raftlog"]),
        ("raftlog", ["suite", "raft-failure"]),
        ("raftlog", ["suite", "raft-recovery"]),
        ("raftlog", ["drill", "kv-leader-kill", "--system", "raftlog"]),
        ("raftlog", ["drill", "postgres-kill", "raft-power-loss"]),
        ("tls", ["campaign", "postgres-kill", "--set", "tls=on"]),
        ("transactions", ["drill", "isolation"]),
        ("transactions", ["drill", "postgres-kill", "isolation"]),
        ("transactions", ["suite", "isolation"]),
        ("transactions", ["campaign", "isolation"]),
        ("transactions", ["check", "history.edn", "--format", "jepsen-edn", "--model", "list-append"]),
        ("transactions", ["check", "history.edn", "--format", "jepsen-edn", "--model", "rw-register"]),
        ("web", ["serve", "--port", "0"]),
    ],
)
def test_a_command_that_needs_an_extra_is_refused_with_the_install_command(
    extra: str, arguments: list[str], tmp_path: Path
) -> None:
    history = tmp_path / "history.edn"
    history.write_text("{:type :invoke, :f :txn, :value [[:append 1 1]], :process 0, :index 0}\n")
    arguments = [str(history) if word == history.name else word for word in arguments]
    done = run_without(extras.EXTRAS[extra], OUTLAST, arguments, tmp_path)
    assert done.returncode == 64, done.stdout + done.stderr
    assert f"hint: {extras.install_command(extra)}" in re.sub(r"\s*\n\s+", " ", done.stderr)
    assert "Traceback" not in done.stderr
    assert not list(tmp_path.glob("labs/*")), "a lab was made before the refusal"
    if arguments[0] != "up":  # which creates the directory before it checks anything
        assert not (tmp_path / "labs").exists(), "a lab was made, and removed again, before the refusal"
    assert not list(tmp_path.glob("runs/*")), "a run began before the refusal"


def test_a_member_that_a_suite_skips_for_an_extra_names_the_command(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(extras.EXTRAS, "raftlog", ("kio_that_nobody_has",))
    error = extras.missing("raftlog")
    assert error is not None
    reason = skipped_report("a-drill", "A drill", error).reason
    assert "kio_that_nobody_has" in reason
    assert extras.install_command("raftlog") in reason


@pytest.mark.parametrize("absent", ["uvloop", "confluent_kafka"])
def test_a_bench_is_refused_without_what_it_needs(absent: str, tmp_path: Path) -> None:
    done = run_without((absent,), OUTLAST, ["bench", "raftlog"], tmp_path)
    assert done.returncode == 64, done.stderr
    assert absent in done.stderr
    assert "Traceback" not in done.stderr


def test_raftlog_reports_its_missing_dependencies(tmp_path: Path) -> None:
    config = tmp_path / "node.toml"
    config.write_text(
        f"""
        cluster = "c"
        node_id = 1
        data_dir = "{tmp_path}/data"

        [[peers]]
        id = 1
        kafka = "127.0.0.1:1"
        peer = "127.0.0.1:2"
        admin = "127.0.0.1:3"
        """
    )
    done = run_without(
        ("kio", "aiokafka", "zstandard"), RAFTLOG, ["serve", "--config", str(config)], tmp_path
    )
    assert done.returncode == 64, done.stderr
    assert "not installed" in done.stderr
    assert "Traceback" not in done.stderr


def test_no_other_command_needs_an_extra(tmp_path: Path) -> None:
    every = tuple(module for modules in extras.EXTRAS.values() for module in modules)
    code = """
from importlib import import_module
from outlast._internal.frontends.cli.main import COMMANDS
for module in sorted(set(COMMANDS.values())):
    import_module(f"outlast._internal.frontends.cli.{module}")
import outlast._internal.frontends.api
import outlast.pytest_plugin
import outlast._internal.drill.run.drill
import outlast._internal.lab.clusters.machine_checks
import outlast._internal.results.report.html.page
import outlast._internal.experiments.suites.suite
import outlast._internal.postgres.soak
import outlast._internal.monitoring.exporter.main
print("all of them")
"""
    done = run_without(every, code, [], tmp_path)
    assert done.stdout == "all of them\n", done.stderr


def test_in_a_checkout_the_command_installs_that_checkout() -> None:
    wanted = f"{Path.cwd()}[web]"
    assert shlex.split(extras.install_command("web"))[-2:] == ["-e", wanted]


def test_elsewhere_the_command_names_the_packages_of_the_extra(monkeypatch: pytest.MonkeyPatch) -> None:
    declared = ["click>=8.1", "kio<0.7,>=0.6.5; extra == 'raftlog'", 'h11>=0.14 ; extra == "raftlog"']
    monkeypatch.setattr(extras, "checkout", lambda: None)
    monkeypatch.setattr(extras, "distribution", lambda _name: SimpleNamespace(requires=declared))
    assert extras.install_command("raftlog").endswith(" install 'kio<0.7,>=0.6.5' 'h11>=0.14'")


@pytest.mark.parametrize(
    ("has_pip", "settings", "command"),
    [
        (True, "uv = 0.9.0", "'/my env/python' -m pip install scipy"),
        (False, "uv = 0.9.0", "uv pip install --python '/my env/python' scipy"),
        (False, "", "pip --python '/my env/python' install scipy"),
    ],
)
def test_the_command_installs_into_this_environment_with_or_without_pip(
    has_pip: bool, settings: str, command: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "pyvenv.cfg").write_text(f"home = /usr/bin\n{settings}\n")
    monkeypatch.setattr(extras, "sys", SimpleNamespace(executable="/my env/python", prefix=str(tmp_path)))
    monkeypatch.setattr(extras, "find_spec", lambda _name: pytest.__spec__ if has_pip else None)
    assert extras.pip_install_command("scipy") == command


def test_a_directory_of_the_same_name_is_not_the_package(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "dockerfiles").mkdir()
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setitem(extras.EXTRAS, "docker", ("dockerfiles",))
    assert "dockerfiles" in str(extras.missing("docker"))
