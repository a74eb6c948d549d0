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
from raftlog.config import NodeConfig, SecuritySettings, load
from raftlog.kafka.apis import APIS

TEXT = (CHECKOUT / "docs/systems/raftlog.md").read_text(encoding="utf-8")


def test_config_in_the_document_is_read_and_names_every_key(tmp_path: Path) -> None:
    block, _users = re.findall(r"```toml\n(.*?)```", TEXT, re.S)
    path = tmp_path / "node.toml"
    path.write_text(
        block.replace("replication_factor = 3", "replication_factor = 1").replace("min_insync = 2", "")
    )
    config = load(path, {})
    for model in (
        NodeConfig,
        SecuritySettings,
        type(config.snapshot),
        type(config.object_store),
        type(config.kafka),
        type(config.groups),
        type(config.transactions),
        type(config.timing),
    ):
        for key in model.model_fields:
            assert re.search(rf"^\[*{key}\b", block, re.M), key


def test_every_command_in_the_document_is_understood() -> None:
    (block,) = re.findall(r"## Commands\n\n(.*?)\n\n", TEXT, re.S)
    lines = [line.strip() for line in block.splitlines()] + re.findall(r"`(raftlog add-node[^`]*)`", TEXT)
    assert len(lines) > 8
    for line in lines:
        command = line.split("   ")[0].replace("[", "").replace("]", "")
        words = [
            {"FILE": "f", "ID": "1", "A": "h:1", "HOST:PORT": "h:1"}.get(word, word)
            for word in command.split()
        ]
        _parser().parse_args(words[1:])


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
