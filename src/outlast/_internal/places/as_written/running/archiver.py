"""Reports an archive_command that keeps failing in a lab, or whose files do not reach the shared archive."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

from outlast._internal.base.lab_differences import FAILING_ARCHIVER, LabDifference
from outlast._internal.base.secrets import redacted_log
from outlast._internal.deployment.facts.archiver import STALLED_FILE
from outlast._internal.drill.run.node_logs import end_of
from outlast._internal.lab.clusters.early_exit import excerpt
from outlast._internal.lab.hosts.base import Host
from outlast._internal.places.as_written.sandbox.hosts import run_on
from outlast._internal.places.as_written.sandbox.shares import MOUNTED
from outlast._internal.postgres.features.primary import PrimarySession

WORKING: Final = "working"
FAILING: Final = "failing"
STATE: Final = f"""
SELECT CASE WHEN last_archived_time > coalesce(last_failed_time, '-infinity') THEN '{WORKING}'
            WHEN failed_count >= 3 OR EXISTS ({STALLED_FILE}) THEN '{FAILING}' ELSE '' END
FROM pg_stat_archiver
"""
"""A query that returns `WORKING`, `FAILING` or "" for a server's archiver.

Three failures count as failing, because the archiver tries three times before it waits for a minute.
"""
_FAILED: Final = re.compile(r"archive command (failed|was terminated).*")
_OF_POSTGRESQL: Final = re.compile(r"\b(LOG|WARNING|ERROR|FATAL|DETAIL|HINT|STATEMENT|CONTEXT):  | INFO: ")
_LINES_BEFORE: Final = 24
_LAST_TIMELINE: Final = "SELECT left(last_archived_wal, 8) FROM pg_stat_archiver"


async def shared_archive_trouble(host: Host, primary: PrimarySession) -> str:
    """Return a problem if the hosts share an archive that lacks the timeline that the primary has archived, or ""."""
    ((timeline,),) = await primary.rows(_LAST_TIMELINE)
    found = await run_on(
        host, "find", MOUNTED, "-type", "f", "-name", f"{timeline or ''}*", "-print", "-quit"
    )
    if found.code or found.stdout:  # find fails if the hosts share no directory
        return ""
    return f"archive_command succeeds on {primary.name}, but its WAL does not reach the archive that the nodes read"


def failure_of(node: str, logs: Mapping[str, Path], secrets: Iterable[str]) -> LabDifference:
    """Return the ``LabDifference`` that reports a node's failing archiver, with the error from its logs.

    Args:
        node: The name of the node.
        logs: The node's log files, by log name.
        secrets: The passwords to redact from the error.
    """
    printed, ending = last_attempt(logs)
    errors = [line for line in printed if re.search(r"(?i)error|cannot|not found|denied|no such", line)]
    reason = " ".join(" ".join(errors[:2] or [ending]).split()) or "its log does not say why"
    reason = "".join(excerpt(redacted_log(reason, secrets), ()))
    return LabDifference(file=node, yours=FAILING_ARCHIVER, lab=reason, decisive=False)


def last_attempt(logs: Mapping[str, Path]) -> tuple[list[str], str]:
    """Return the lines that archive_command printed when it last failed, and the server's line about that, or ""."""
    # Read Patroni's log too: without a logging collector, the archive command's output goes there.
    paths = [path for name, path in logs.items() if name in ("postgresql", "patroni")]
    lines = sorted(
        (line for path in paths for line in end_of(path).decode(errors="replace").splitlines()),
        key=lambda line: line[:23],
    )
    failures = [number for number, line in enumerate(lines) if _FAILED.search(line)]
    if not failures:
        return [], ""
    before = lines[max(0, failures[-1] - _LINES_BEFORE, *failures[-2:-1]) : failures[-1]]
    return [line[24:] for line in before if not _OF_POSTGRESQL.search(line)], lines[failures[-1]][24:]
