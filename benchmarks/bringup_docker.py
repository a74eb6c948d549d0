"""``bench bringup --runtime docker``: the time to start and to remove a lab whose hosts are containers.

The peer is plain Docker Compose with what ``outlast export compose`` writes of the same cluster. Both have images,
replicate asynchronously, and take turns in one run.
"""

from __future__ import annotations

import statistics
import tempfile
import time
from pathlib import Path

from benchmarks.bringup import PRESETS, Turn, our_turn
from benchmarks.case import Case
from benchmarks.plain_compose import Project, with_ports
from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.lab.hosts.runtimes import DOCKER
from outlast._internal.monitoring.compose_export.project import project_of

ROUNDS = 3
PEER = "docker compose"


def cases(rounds: int = ROUNDS) -> list[Case]:
    """Return the median of several rounds for each preset.

    It takes about three minutes, plus the peer's first build.
    """
    found = []
    for name, preset in PRESETS.items():
        spec = load_cluster(preset, with_ports(preset, ["sync=off", "dataset=null"]))
        ours, peers = [], []
        with tempfile.TemporaryDirectory() as folder:
            project = _project(Path(folder), spec)
            project.build()
            our_turn(preset, runtime=DOCKER)
            for _round in range(rounds):
                ours.append(our_turn(preset, runtime=DOCKER))
                peers.append(_peer_turn(project, spec))
        for what, part in (("", "up_s"), (", teardown", "down_s")):
            mine, others = (
                statistics.median(getattr(turn, part) for turn in turns) for turns in (ours, peers)
            )
            found.append(Case(f"{name} in containers{what}", mine, "s", others, PEER))
    return found


def _project(folder: Path, spec: ClusterSpec) -> Project:
    for name, text in project_of(spec, Path()).files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    folder.chmod(0o755)
    return Project(folder, spec)


def _peer_turn(project: Project, spec: ClusterSpec) -> Turn:
    """Start the project, wait until a write has reached every node, and remove it."""
    start = now_ns()
    project.up()
    try:
        while not (first := project.write(1)):
            time.sleep(0.1)
        while not all(project.written(node.name) for node in spec.nodes if node.name != first):
            time.sleep(0.1)
        whole = now_ns()
    finally:
        project.down()
    return Turn(seconds_between(start, whole), seconds_between(whole, now_ns()))
