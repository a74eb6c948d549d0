"""Odd arguments and input give a clear error, never an internal one."""

from __future__ import annotations

import errno
import json
import os
import socket
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from checkout import CHECKOUT

import raftlog.cli
from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import UnavailableError
from outlast._internal.frontends.cli.failure import OUR_FAULT, USAGE
from outlast._internal.frontends.cli.main import READER_GONE, run
from outlast._internal.frontends.cli.operate import balancers
from outlast._internal.lab.clusters import cluster_checks
from outlast._internal.lab.clusters.lifecycle import pinned_ports
from outlast._internal.lab.hosts.agent.lab import remove_tree
from outlast._internal.lab.interfaces.base import ClusterView, NodeView, Role
from outlast._internal.postgres.servers.settings import POSTGRES_PORT
from raftlog.testing.ports import free_ports

LONG = "x" * 5000
EXAMPLE = CHECKOUT / "examples" / "pgbalancer_cluster_simple.json"


@pytest.mark.parametrize(
    "words",
    [
        ["check", LONG],
        ["report", LONG],
        ["report", LONG, "--html", "x.html"],
        ["load", "-"],
        ["load", "<b>"],
        ["load", "command"],
        ["load", "append", "--rate", "9" * 400],
        ["load", "append", "--duration", "9" * 400],
        ["status", "--watch", "--for", "nan"],
        ["chaos", "health", "--log", "/proc/x"],
        ["soak", "--system", ""],
        ["drill", "switchover", "--junit", "/dev/null/x.xml"],
        ["suite", "failover", "--junit", "."],
        ["soak", "--junit", "/dev/null/x.xml"],
        ["report", "x", "--html", "no-folder/x.html"],
        ["drill", "switchover", "--lab", "x", "--system", "pgpool"],
        ["drill", "switchover", "--lab", "x", "--set", "nodes=5"],
        ["drill", "switchover", "--lab", "x", "--profile", "fast"],
        ["suite", "failover", "--lab", "x", "--set", "sync=off"],
        ["chaos", "health", "--lab", "x", "--system", "patroni"],
        ["logs", "-n", "0"],
    ],
    ids=lambda words: " ".join(words)[:40],
)
def test_invalid_arguments_are_usage_errors_and_create_no_lab(
    words: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "state"))
    assert run([*words, "--json"]) == USAGE
    said = capsys.readouterr()
    assert json.loads(said.out)["error"]["message"] and "rror: " in said.err and "itself" not in said.err
    assert not list((tmp_path / "state").glob("labs/*"))


@pytest.mark.parametrize("opener", ["[", "{:a ", "#{", "("])
def test_a_deeply_nested_history_is_refused_with_its_line(
    opener: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "deep.edn"
    file.write_text("\n" + opener * 3000 + {"[": "]", "(": ")"}.get(opener, "}") * 3000)
    assert run(["check", str(file), "--format", "jepsen-edn", "--model", "register"]) == USAGE
    assert "deep.edn:2: values are nested more than 100 levels deep" in capsys.readouterr().err


def test_a_missing_load_program_is_named(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["load", "command", "--", "no-such-program"]) == USAGE
    assert "program not found: no-such-program" in capsys.readouterr().err


def test_a_permission_error_on_a_path_is_a_usage_error(capsys: pytest.CaptureFixture[str]) -> None:
    class Closed:
        def main(self, *_: object, **__: object) -> None:
            raise PermissionError(errno.EACCES, "Permission denied", "/closed/x")

    class Broken:
        def main(self, *_: object, **__: object) -> None:
            raise PermissionError(errno.EACCES, "Permission denied")

    assert run([], Closed()) == USAGE  # type: ignore[arg-type]
    assert "/closed/x: Permission denied" in capsys.readouterr().err
    assert run([], Broken()) == OUR_FAULT  # type: ignore[arg-type]


def test_a_balancer_command_works_even_if_its_config_path_cannot_be_saved(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    (tmp_path / balancers.REMEMBERED).mkdir()
    assert run(["status", "--config", str(EXAMPLE)], balancers.balancers, "pgbalancer-cluster") == 1
    assert "not running" in capsys.readouterr().out
    (tmp_path / balancers.REMEMBERED).rmdir()
    (tmp_path / balancers.REMEMBERED).write_text("[]")
    assert run(["status"], balancers.balancers, "pgbalancer-cluster") == USAGE


def test_a_pinned_port_in_use_is_refused_before_anything_is_made() -> None:
    (port,) = free_ports(1)
    with socket.create_server(("127.0.0.1", port)):
        spec = load_cluster("patroni", [f"ports={{pg-node-3: {port}}}"])
        with pytest.raises(UnavailableError, match=f"port {port} for pg-node-3") as refused:
            pinned_ports(spec)
    assert "--set ports.pg-node-3=PORT" in str(refused.value.hint)
    assert pinned_ports(spec) == {"pg-node-3": {POSTGRES_PORT: port}}


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("outlast ls settings >&-", 0),
        ("outlast up no-such >&- 2>&- <&-", USAGE),
        ("outlast ls labs --json <&-", 0),
        ("outlast --help | true", READER_GONE),
    ],
)
def test_closed_standard_streams_give_a_clean_exit(line: str, code: int, tmp_path: Path) -> None:
    program = f"'{sys.executable}' -m outlast._internal.frontends.cli.main"
    script = f'set -o pipefail; outlast() {{ {program} "$@"; }}; {line}'
    done = subprocess.run(
        ["bash", "-c", script],
        capture_output=True,
        text=True,
        env={**os.environ, "OUTLAST_STATE": str(tmp_path)},
        check=False,
    )
    assert (done.returncode, done.stderr) == (code, "")


def test_concurrent_removals_of_one_directory_all_succeed(tmp_path: Path) -> None:
    folder = tmp_path / "lab"
    for number in range(40):
        (folder / str(number)).mkdir(parents=True)
        for file in range(20):
            (folder / str(number) / str(file)).touch()
    with ThreadPoolExecutor(4) as together:
        list(together.map(remove_tree, [folder] * 4))
    assert not folder.exists()
    remove_tree(folder)


class _Followers:
    """A cluster without PostgreSQL servers, as raftlog's and etcd's are."""


async def test_a_consensus_follower_is_not_reported_as_a_stalled_standby() -> None:
    now = NodeView("n2", Role.STANDBY, "172.28.0.12", 9092, None, "follower", True)
    view = ClusterView(True, "n1", (now,))
    assert await cluster_checks.standbys_answer(_Followers(), view) == []  # type: ignore[arg-type]


def _never(_path: Path) -> None:
    """Make nothing."""


@pytest.mark.parametrize(
    ("words", "make"),
    [
        (["status", "--timeout", "-1"], _never),
        (["status", "--timeout", "nan"], _never),
        (["status", "--timeout", "1e99"], _never),
        (["status", "--admin", "a b:1"], _never),
        (["check-config", "--config", "file"], Path.mkdir),
        (["check-config", "--config", "file"], lambda path: path.write_bytes(b"#" * 300_000)),
        (["check-config", "--config", "/dev/zero"], _never),
    ],
    ids=range(7),
)
def test_raftlog_rejects_invalid_arguments(
    words: list[str],
    make: Callable[[Path], object],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.chdir(tmp_path)
    make(tmp_path / "file")
    monkeypatch.setattr("sys.argv", ["raftlog", *words])
    try:
        code = raftlog.cli.main()
    except SystemExit as stop:
        code = int(str(stop.code))
    assert code == (69 if "--admin" in words else 64)  # unreachable, or bad usage
    assert "raftlog" in capsys.readouterr().err
