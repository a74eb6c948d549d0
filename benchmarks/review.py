"""``bench review``: how long ``outlast assess DIR --review-only`` takes, as a whole process.

The peer is ``patronictl --help``, which only starts a similar command. Each figure is a median.
"""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from benchmarks.case import Case
from benchmarks.commands import median, ours
from benchmarks.review_growth import growth_cases

ROUNDS: Final = 5
UNRELATED_FILES: Final = 10_000
HBA_LINES: Final = 500
_CLUSTER: Final = Path(__file__).with_name("sound_cluster")
_UNRELATED: Final = {
    "py": "import os\n\nport = int(os.environ['PORT'])\n",
    "yml": "name: web\nreplicas: 3\n",
    "conf": "server {\n    listen 80;\n}\n",
    "json": '{"name": "web", "port": 80}\n',
    "md": "# Notes\n",
}


def cases(rounds: int = ROUNDS) -> list[Case]:
    """Return the seconds for three Patroni nodes and HAProxy: alone, among other files, and with a long pg_hba."""
    changes: Mapping[str, Callable[[Path], None]] = {
        "three nodes and HAProxy": lambda _: None,
        f"with {UNRELATED_FILES:,} unrelated files": _add_unrelated_files,
        f"with {HBA_LINES} pg_hba lines on each node": _add_hba_lines,
    }
    peer = median([str(Path(sys.executable).with_name("patronictl")), "--help"], os.environ, rounds)
    measured = []
    for name, change in changes.items():
        with tempfile.TemporaryDirectory() as directory:
            shutil.copytree(_CLUSTER, Path(directory, "database"))
            change(Path(directory))
            cost = median(ours("assess", directory, "--review-only"), os.environ, rounds)
        measured.append(Case(name, cost.wall_s, "s", peer.wall_s, "patronictl --help"))
    return [*measured, *growth_cases(min(rounds, 2))]


def _add_unrelated_files(repository: Path) -> None:
    for number in range(UNRELATED_FILES // len(_UNRELATED)):
        directory = repository / f"service{number // 10}"
        directory.mkdir(exist_ok=True)
        for suffix, text in _UNRELATED.items():
            (directory / f"file{number}.{suffix}").write_text(text)


def _add_hba_lines(repository: Path) -> None:
    rules = "".join(
        f"    - host db{number} user{number} 10.{number // 250}.{number % 250}.0/24 scram-sha-256\n"
        for number in range(HBA_LINES)
    )
    for node in repository.glob("database/db*.yml"):
        before, key, after = node.read_text().partition("  pg_hba:\n")
        if not key:
            raise RuntimeError(f"{node.name} has no pg_hba")
        node.write_text(before + key + rules + after)
