"""Programs, scripts and monitoring that were written for Holdfast 0.1.0 keep working."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import warnings
from importlib import import_module
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock

import pytest

import outlast
from outlast._internal.base.config import load_cluster
from outlast._internal.base.former_name import PROGRAM_VARIABLE, own_versions
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.notify import webhook
from outlast._internal.lab.hosts.state import cache_folder, state_folder
from outlast._internal.monitoring.exporter.config import ExporterConfig
from outlast._internal.monitoring.exporter.metrics import exposition
from outlast._internal.monitoring.exporter.state import LabSamples
from outlast._internal.monitoring.exporter_service import config_for

DOCUMENTED = {
    "api": "Cluster FoundCluster Injected Limits OwnCluster Recorded Recording cluster",
    "checkers.base": "Evidence Finding Verdict",
    "checkers.judge": "judge",
    "checkers.linearizable.check": "Linearizable",
    "checkers.linearizable.models": "MODELS Call Model Next",
    "checkers.values": "acked nothing_to_judge",
    "clock": "deadline_ns",
    "errors": "ClusterError ConfigError FaultError HarnessError HistoryError HostError UnavailableError",
    "faults.base": "Effect Fault Injection Param number of_target",
    "faults.sql": "SqlFault one rows",
    "history.formats": "read_history",
    "history.history": "JSON History",
    "history.live": "read_live",
    "history.sketch": "sketch",
    "hosts.base": "PublishedPort",
    "routes.base": "ROLES view",
    "run.suite": "Stage SuiteCheck expect",
    "spec.cluster": "ClusterSpec",
    "systems.base": "Cluster RouteView",
    "systems.postgres.settings": "POSTGRES_PORT",
    "workloads.base": "SERVED_BY Call Options unique_number",
}
"""What the manual of 0.1.0 imports, by module."""


def former(name: str = "") -> Any:
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        return import_module(f"holdfast.{name}".rstrip("."))


def run(program: str, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [str(Path(sys.executable).with_name(program)), *arguments]
    return subprocess.run(
        command, capture_output=True, text=True, env=os.environ | variables, timeout=scaled(60)
    )


@pytest.mark.parametrize("module", DOCUMENTED)
def test_a_documented_name_is_the_same_object_in_both_packages(module: str) -> None:
    for name in DOCUMENTED[module].split():
        assert getattr(former(module), name) is getattr(import_module(f"outlast.{module}"), name)


def test_the_package_has_its_names_and_no_others() -> None:
    holdfast = former()
    assert holdfast.HoldfastError is former("errors").HoldfastError is outlast.OutlastError
    assert (holdfast.OwnCluster, holdfast.__version__) == (outlast.OwnCluster, outlast.__version__)
    assert {"HoldfastError", "cluster"} <= set(holdfast.__all__)
    assert not hasattr(holdfast, "nothing")
    with pytest.raises(ModuleNotFoundError, match=r"holdfast\.faults\.nothing"):
        former("faults.nothing")


def test_cluster_can_be_called_after_the_package_of_that_name_was_imported() -> None:
    former("cluster")
    with pytest.raises(outlast.OutlastError, match="no-such-preset"), former().cluster("no-such-preset"):
        pass


def test_the_import_warns_at_the_users_line() -> None:
    done = run("python", "-c", "import holdfast")
    assert (done.returncode, done.stderr.split(": ")[:2]) == (0, ["<string>:1", "DeprecationWarning"])


def test_operator_acts_takes_its_former_keyword() -> None:
    recording = MagicMock()
    outlast.Recording.operator_acts(recording, words="promoted")
    recording._hand.operator_acted.assert_called_once_with("promoted")
    with pytest.raises(TypeError):
        outlast.Recording.operator_acts(recording, "this", words="that")


@pytest.mark.parametrize(
    "command", [["holdfast"], ["python", "-m", "holdfast.cli.main"]], ids=["script", "module"]
)
def test_the_command_answers_as_outlast_does_and_warns_on_stderr(command: list[str]) -> None:
    done = run(*command, "ls", "presets", "--json")
    assert (done.returncode, done.stdout) == (0, run("outlast", "ls", "presets", "--json").stdout)
    assert "warning: the holdfast command is deprecated" in done.stderr


def test_the_commands_warnings_follow_the_log_format(tmp_path: Path) -> None:
    done = run(
        "holdfast", "--log-format", "json", "ls", "labs", OUTLAST_STATE="", HOLDFAST_STATE=str(tmp_path)
    )
    assert [json.loads(line)["level"] for line in done.stderr.splitlines()] == ["info", "warning", "warning"]
    assert (tmp_path / "labs").is_dir()


def test_the_command_replaces_the_dashboards_that_it_wrote_before(tmp_path: Path) -> None:
    assert run("holdfast", "dashboards", str(tmp_path)).returncode == 0
    assert json.loads((tmp_path / "dashboards/cluster.json").read_text())["uid"] == "holdfast-cluster"
    assert [path.name for path in tmp_path.glob("provisioning/*/*")] == ["holdfast.yaml"] * 2


@pytest.mark.parametrize(("name", "folder"), [("STATE", state_folder), ("CACHE", cache_folder)])
def test_a_former_variable_counts_unless_the_new_one_is_set(name, folder, monkeypatch, tmp_path) -> None:
    monkeypatch.setenv(f"HOLDFAST_{name}", str(tmp_path / "old"))
    monkeypatch.setenv(f"OUTLAST_{name}", str(tmp_path / "new"))
    assert folder() == tmp_path / "new"
    monkeypatch.delenv(f"OUTLAST_{name}")
    with pytest.warns(DeprecationWarning, match=f"set OUTLAST_{name}"):
        assert folder() == tmp_path / "old"


def test_a_webhook_of_the_former_variables_gets_both_sets_of_headers(monkeypatch: pytest.MonkeyPatch) -> None:
    url = "http://127.0.0.1:1/"
    assert "X-Holdfast-Event" not in webhook.Receiver(url).headers("verdict", "1", b"{}")
    monkeypatch.setenv("HOLDFAST_WEBHOOK_URL", url)
    monkeypatch.setenv("HOLDFAST_WEBHOOK_SECRET", "secret")
    with pytest.warns(DeprecationWarning, match="HOLDFAST_WEBHOOK"):
        receiver = webhook.receiver()
    assert receiver == webhook.Receiver(url, b"secret")
    headers = receiver.headers("verdict", "1", b"{}")
    for name in ("Event", "Delivery", "Signature"):
        assert headers[f"X-Holdfast-{name}"] == headers[f"X-Outlast-{name}"]


def test_only_the_former_command_records_its_version_under_the_former_name(monkeypatch) -> None:
    assert own_versions() == {"outlast": outlast.__version__}
    monkeypatch.setenv(PROGRAM_VARIABLE, "holdfast")
    assert own_versions() == {"outlast": outlast.__version__, "holdfast": outlast.__version__}


def test_only_the_former_command_exports_the_former_metrics(monkeypatch, tmp_path) -> None:
    def samples() -> list[str]:
        path = tmp_path / "exporter.json"
        path.write_bytes(config_for(load_cluster("patroni"), "lab", "10.0.0.9", tmp_path).to_json())
        monkeypatch.delenv(PROGRAM_VARIABLE, raising=False)  # the exporter has an environment of its own
        return exposition(LabSamples(ExporterConfig.load(path))).decode().splitlines()

    new = samples()
    assert "outlast_failover_ready_nodes 0.0" in new
    monkeypatch.setenv(PROGRAM_VARIABLE, "holdfast")
    assert samples() == new + [line.replace("outlast_", "holdfast_", 1) for line in new]


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the working directory, with one test that passes where our plugin is loaded."""
    (tmp_path / "test_it.py").write_text(
        "def test_it(request):\n"
        "    assert request.config.getoption('ha_lab') == 'mine'\n"
        "    assert request.config.getoption('ha_attach') is None\n"
    )
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.mark.parametrize("plugin", ["holdfast", "holdfast.pytest_plugin"])
def test_pytest_loads_the_plugin_by_its_former_names(project: Path, plugin: str) -> None:
    done = run("pytest", "-p", plugin, "--ha-lab=mine", PYTEST_DISABLE_PLUGIN_AUTOLOAD="1")
    assert done.returncode == 0, done.stdout + done.stderr


def test_pytest_blocks_the_plugin_by_its_former_name(project: Path) -> None:
    done = run(
        "pytest", "-p", "no:holdfast", "-p", "outlast", "--ha-lab=mine", PYTEST_DISABLE_PLUGIN_AUTOLOAD="1"
    )
    assert "unrecognized arguments: --ha-lab" in done.stderr


@pytest.mark.parametrize("order", ["holdfast outlast", "outlast holdfast"])
def test_pytest_works_beside_the_former_distribution(project: Path, order: str) -> None:
    files = {
        "holdfast-0.1.0.dist-info/METADATA": "Name: holdfast\nVersion: 0.1.0\n",
        "holdfast-0.1.0.dist-info/entry_points.txt": "[pytest11]\nholdfast = holdfast.pytest_plugin\n"
        "[console_scripts]\npgbalancer-cluster = holdfast.cli.balancers:main\n",
        "holdfast/__init__.py": "",
        "holdfast/pytest_plugin.py": "def pytest_addoption(parser):\n"
        "    parser.getgroup('holdfast').addoption('--ha-lab')\n",
    }
    for name, text in files.items():
        (project / "site" / name).parent.mkdir(parents=True, exist_ok=True)
        (project / "site" / name).write_text(text)
    plugins = [word for name in order.split() for word in ("-p", name)]
    done = run("pytest", *plugins, "--ha-lab=mine", PYTHONPATH="site", PYTEST_DISABLE_PLUGIN_AUTOLOAD="1")
    assert done.returncode == 0, done.stdout + done.stderr
