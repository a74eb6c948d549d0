"""Another package adds a workload and clients, and worker processes find them through the registry."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.reading import read_ops

PLUGIN = """
from outlast._internal.base.registry import Plugin

PLUGIN = Plugin(
    workloads={"lines": ".parts:Lines"},
    clients={"lines/file": ".parts:FILE", "log/file": ".parts:FILE"},
)
"""
PARTS = """
import asyncio, itertools, os, signal
import numpy as np
from outlast._internal.results.history.op import Outcome
from outlast._internal.drill.workloads.base import Invocation
from outlast._internal.drill.workloads.parameters import Parameter
from outlast._internal.drill.workloads.protocol_client import ClientFactory, Reply
from outlast._internal.drill.workloads.routed import RoutedWorkload

class Lines(RoutedWorkload):
    name, route, checkers = "lines", "file-primary", ("lost_writes",)
    parameters = (Parameter("first", "int", 1, "the first number"),)

    def generator(self, process, rng, options):
        return (Invocation(number, []) for number in itertools.count(options.params["first"]))

class FileClient:
    def __init__(self, config, number):
        self.path, self.calls = config.dsn, 0

    async def connect(self):
        self.file = open(self.path, "a", buffering=1)

    async def call(self, call):
        print(call.value, file=self.file)
        self.calls += 1
        if self.calls == 3:
            os.kill(os.getpid(), signal.SIGTERM)
        return Reply(Outcome.OK)

    def close(self):
        self.file.close()

async def read(config):
    return {config.workload: np.loadtxt(config.dsn, dtype=np.int64)}

FILE = ClientFactory(FileClient, read)
"""


def run_module(site: Path, module: str, *arguments: Path) -> None:
    env = {**os.environ, "PYTHONPATH": os.pathsep.join([str(site), *sys.path])}
    argv = [sys.executable, "-m", module, *map(str, arguments)]
    done = subprocess.run(argv, env=env, capture_output=True, text=True, timeout=scaled(60), check=False)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize(("workload", "params", "first"), [("lines", {"first": 5000}, 5000), ("log", {}, 0)])
def test_a_worker_and_the_final_read_use_another_package_s_client(
    tmp_path: Path, workload: str, params: dict[str, int], first: int
) -> None:
    files = {
        "lines/__init__.py": PLUGIN,
        "lines/parts.py": PARTS,
        "lines-1.dist-info/METADATA": "Name: lines\nVersion: 1\n",
        "lines-1.dist-info/entry_points.txt": "[outlast.plugins]\nlines = lines:PLUGIN\n",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    path, out, folder = tmp_path / "config.json", tmp_path / "read.npz", tmp_path / "ops"
    WorkerConfig(
        "w", str(folder), str(tmp_path / "data"), 1, workload, params=params, transport="file"
    ).write(path)

    run_module(tmp_path, "outlast._internal.drill.workloads.worker", path)
    run_module(tmp_path, "outlast._internal.drill.workloads.read_back", path, out)

    ops = read_ops(folder)
    written = [first, first + 1, first + 2]
    assert ops.value[ops.outcome == Outcome.OK].tolist() == written
    with np.load(out) as stored:
        assert stored[workload].tolist() == written
