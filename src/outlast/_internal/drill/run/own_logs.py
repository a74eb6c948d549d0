"""Copies the logs of Outlast's own workers and tasks into a run in which one of them failed."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from pathlib import Path

from outlast._internal.base.secrets import redacted_log
from outlast._internal.drill.run.node_logs import FOLDER, end_of
from outlast._internal.lab.interfaces.supervisor import RunSupervisor


def store_own_logs(supervisor: RunSupervisor, folder: Path, secrets: Sequence[str]) -> None:
    """Write the supervisor's log and each worker's log to ``logs/outlast-*.log`` in a run's directory."""
    texts = {"supervisor.log": "\n".join([supervisor.failure, *supervisor.tracebacks, ""])}
    for path in supervisor.logs:
        with contextlib.suppress(OSError):
            texts[path.name] = end_of(path).decode(errors="replace")
    with contextlib.suppress(OSError):  # a full disk may be the reason for the failure
        (folder / FOLDER).mkdir(exist_ok=True, mode=0o700)
        for name, text in texts.items():
            (folder / FOLDER / f"outlast-{name}").write_text(redacted_log(text, secrets), encoding="utf-8")
