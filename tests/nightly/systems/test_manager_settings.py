"""etcd and repmgr judge which settings the model takes to be in effect. Neither gets as far as opening a port."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from program import ORDINARY
from skips import needs

from outlast._internal.deployment.formats.units import Unit
from outlast._internal.deployment.hosts import HostFile, StackHost
from outlast._internal.deployment.model.etcd import member_of
from outlast._internal.deployment.model.repmgr import RepmgrNode
from outlast._internal.deployment.services import HostService


def service_with(program: str, config: str, files: dict[str, str]) -> HostService:
    host = StackHost("db1", [], files={path: HostFile(text.encode(), path) for path, text in files.items()})
    return HostService(host, Unit(program), program, [], config)


@needs("etcd")
@pytest.mark.parametrize(
    ("flags", "variables"),
    [
        ("--heartbeat-interval 901", "ETCD_ELECTION_TIMEOUT=1001"),
        ("-heartbeat-interval=901 --force-new-cluster --heartbeat-interval 902", "ETCD_ELECTION_TIMEOUT="),
        ("--election-timeout=1002 --config-file FILE", "ETCD_HEARTBEAT_INTERVAL=903"),
        ("--heartbeat-interval=904", "ETCD_CONFIG_FILE=FILE"),
        ("--election-timeout=1003", "ETCD_HEARTBEAT_INTERVAL=905 etcd_election_timeout=1004"),
    ],
)
def test_etcd_uses_the_same_timeouts(tmp_path: Path, flags: str, variables: str) -> None:
    """Every heartbeat here is too long, so etcd exits with a message that has both values."""
    file = tmp_path / "etcd.yml"
    file.write_text("# election-timeout: 9000\nheartbeat-interval: 906\n")
    flags, variables = flags.replace("FILE", str(file)), variables.replace("FILE", str(file))
    unit = f"[Service]\nEnvironment={variables}\nExecStart=/usr/bin/etcd {flags}\n"
    files = {"/etc/systemd/system/etcd.service": unit, str(file): file.read_text()}
    member = member_of(service_with("etcd", "", files))

    environment = dict(variable.split("=", 1) for variable in variables.split())
    argv = [str(shutil.which("etcd")), *flags.split()]
    done = subprocess.run(
        argv, env=environment, cwd=tmp_path, capture_output=True, text=True, check=False, timeout=30
    )
    used = dict(re.findall(r"--([a-z-]+)\[(\d+)ms\]", done.stderr))
    assert used == {option: member.value(option) for option in ("election-timeout", "heartbeat-interval")}


@needs("repmgr")
@pytest.mark.parametrize(
    "lines",
    [
        "service_stop_command 'it''s # here'  # a comment",
        "service_stop_command=first\nservice_stop_command = 'second'",
        "service_stop_command=first\nSERVICE_STOP_COMMAND=second",
        "service_stop_command=first\ninclude 'other.conf'",
    ],
)
def test_repmgr_uses_the_same_command(tmp_path: Path, lines: str) -> None:
    main = str(tmp_path / "repmgr.conf")
    files = {
        main: f"node_id=1\nnode_name=db1\nconninfo='host={tmp_path}'\ndata_directory='{tmp_path}'\n{lines}\n",
        str(tmp_path / "other.conf"): "service_stop_command=included\n",
    }
    for path, text in files.items():
        Path(path).write_text(text)
    node = RepmgrNode.of(service_with("repmgrd", main, files))

    argv = [
        *(ORDINARY if os.geteuid() == 0 else []),
        "repmgr",
        "-f",
        main,
        "node",
        "service",
        "--list-actions",
    ]
    done = subprocess.run(argv, capture_output=True, text=True, check=True, timeout=30)
    assert re.findall(r' stop: "(.*)"', done.stdout) == [node.value("service_stop_command")]
