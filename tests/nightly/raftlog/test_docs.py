"""The config file, commands and request versions in docs/systems/raftlog.md match the code."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest
from checkout import CHECKOUT

from outlast._internal.base.timeout_scaling import scaled
from raftlog.cli import _parser
from raftlog.config import load
from raftlog.kafka.apis import APIS

TEXT = (CHECKOUT / "docs/systems/raftlog.md").read_text(encoding="utf-8")


def test_config_in_the_document_is_read_with_and_without_security(tmp_path: Path) -> None:
    node, security, _users = re.findall(r"```toml\n(.*?)```", TEXT, re.S)
    path = tmp_path / "node.toml"
    path.write_text(node)
    assert load(path, {}).security is None
    path.write_text(node + security)
    assert load(path, {}).security.peer_name == "peer.demo.internal"


def test_every_command_in_the_document_is_understood() -> None:
    commands = re.findall(r"(?:`|^ {4})raftlog ([^`#\n]+)", TEXT, re.M)
    assert commands
    for command in commands:
        _parser().parse_args(command.replace("ID", "1").split())


def test_requests_in_the_document_are_those_that_are_served() -> None:
    names = {
        "".join(word.capitalize() for word in api.name.split("_")): api.versions for api in APIS.values()
    }
    for name, (low, high) in names.items():
        low = {"Produce": 3, "SaslHandshake": 1}.get(name, low)
        assert f"{name} {low}–{high}" in TEXT.replace("\n", " "), name


@pytest.mark.parametrize(
    ("module", "code"), [("raftlog", 0), ("raftlog.sim", 0), ("raftlog.testing.conformance", 64)]
)
def test_programs_in_the_document_run(module: str, code: int) -> None:
    found = subprocess.run(
        [sys.executable, "-m", module, "--help"],
        capture_output=True,
        text=True,
        timeout=scaled(60),
        check=False,
    )
    assert found.returncode == code
    assert "usage" in found.stdout + found.stderr
