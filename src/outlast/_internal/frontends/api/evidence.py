"""Saves the evidence of a failed test: the logs, the injected faults and the recorded histories."""

from __future__ import annotations

import contextlib
import fcntl
import json
import re
import shutil
import time
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import deadline_ns, now_ns, timestamp
from outlast._internal.base.config import to_document
from outlast._internal.base.errors import ClusterError, OutlastError
from outlast._internal.base.secrets import redacted_log, redacted_value
from outlast._internal.drill.run.stored_configuration import known_secrets
from outlast._internal.frontends.api.lab_cluster import OwnCluster
from outlast._internal.frontends.api.recording import Recording
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.state import new_run_folder

LOG_BYTES_MAX: Final = 5 * 1024**2
NAME_MAX: Final = 80
LOCK: Final = "tests.lock"
POLL_S: Final = 0.2


def figures(recordings: Sequence[Recording]) -> list[tuple[str, object]]:
    """Return the results of the checked workload recordings as properties for pytest's JUnit file.

    The values are strings, because pytest-xdist can send only plain values from its workers.
    """
    properties: list[tuple[str, object]] = []
    for recording in recordings:
        if recording.is_judged:
            result = recording.result
            figures = {
                "verdict": result.verdict,
                "acked": result.acked,
                "acked_lost": result.acked_lost,
                "outage_s": result.outage_s,
                "connect_outage_s": result.connect_outage_s,
                "fast_forward": "detection was skipped" if result.fast_forward else None,
                "store": result.store,
            }
            properties += [
                (f"outlast_{name}", str(value)) for name, value in figures.items() if value is not None
            ]
    return properties


def keep(cluster: OwnCluster, test: str, where: Path | None, injected: int, recordings: int) -> list[str]:
    """Save a cluster's logs and state, and return report lines that show where the evidence is.

    A failure to copy something is not raised, because it would hide the test's own failure.

    Args:
        test: The test's name, from which the directory's name is derived.
        where: The user's directory for evidence, into which the checked histories are copied too. With None,
            the evidence goes to Outlast's runs directory, which already holds the histories.
        injected: The number of faults that were injected before this test. They are left out.
        recordings: The number of workload recordings that were made before this test. They are left out.
    """
    name = re.sub(r"[^A-Za-z0-9]+", "-", test).strip("-")[-NAME_MAX:]
    lines = [f"cluster   {cluster.name}: {cluster.spec.system}, {len(cluster.spec.nodes)} nodes, "
             f"profile {cluster.spec.profile}, sync {cluster.spec.sync}"]  # fmt: skip
    lines += [f"fault     {fault}" for fault in cluster.injected[injected:]]
    try:
        folder = new_run_folder(f"test-{name}") if where is None else where / f"{timestamp()}-{name}"
        folder.mkdir(parents=True, exist_ok=True)
        secrets = known_secrets(cluster.running)
        for node, logs in cluster.logs().items():
            for log, path in logs.items():
                with contextlib.suppress(OSError):
                    _copy_end(path, folder / f"{node}-{re.sub(r'[^A-Za-z0-9.-]+', '-', log)}.log", secrets)
        (folder / "cluster.json").write_text(json.dumps(redacted_value(to_document(cluster.spec)), indent=2))
        with contextlib.suppress(OutlastError):
            (folder / "status.json").write_text(json.dumps(asdict(cluster.view()), indent=2))
        lines.append(f"logs      {folder}")
        for recording in cluster.recordings[recordings:]:
            lines.append(_recording(recording, folder if where is not None else None))
    except (OutlastError, OSError) as error:
        lines.append(f"logs      could not be saved: {error}")
    return lines


def _recording(recording: Recording, copy_to: Path | None) -> str:
    if not recording.is_judged:
        return f"history   {recording.folder} (not checked)"
    store = recording.folder
    if copy_to is not None:
        store = copy_to / recording.folder.name
        shutil.copytree(recording.folder, store, dirs_exist_ok=True)
    result = recording.result
    outage = "" if result.outage_s is None else f", outage {result.outage_s} s"
    if result.connect_outage_s is not None:
        outage += f", new connections down for {result.connect_outage_s:.1f} s"
    outage += " (detection was skipped)" if result.fast_forward else ""
    lost = "" if result.acked_lost is None else f", {result.acked_lost} lost"
    return f"history   {result.verdict}: {result.acked} acked{lost}{outage}; outlast report {store}"


def _copy_end(path: Path, to: Path, secrets: Sequence[str]) -> None:
    """Copy the last ``LOG_BYTES_MAX`` bytes of a log, with its secrets hidden."""
    with path.open("rb") as source:
        if source.seek(max(0, path.stat().st_size - LOG_BYTES_MAX)):
            source.readline()  # a partial line may begin in the middle of a secret
        text = source.read().decode(errors="replace")
    to.write_bytes(redacted_log(text, secrets).encode())


@contextlib.contextmanager
def exclusive_lab(lab: str, timeout_s: float) -> Iterator[None]:
    """Lock a running lab, so that only one test run uses it at a time.

    Raises:
        ClusterError: Another test run still holds the lock after ``timeout_s``.
    """
    folder = lookup.lab_folder(lookup.the_lab(lab))
    deadline = deadline_ns(timeout_s)
    with (folder / LOCK).open("w") as lock:
        while True:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            except OSError:
                if now_ns() > deadline:
                    raise ClusterError(
                        f"timed out after {timeout_s:g} s waiting for lab {lab}, which another test run is using",
                        hint="increase ha_ready_timeout, or omit --ha-lab so that each run creates its own lab",
                    ) from None
                time.sleep(POLL_S)
        yield
