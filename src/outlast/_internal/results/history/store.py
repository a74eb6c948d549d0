"""Saves and loads a run's directory, which holds everything that is needed to check and report the run again.

    run.json           The run document: what was requested, what was done to the cluster, and the findings.
    ops.arrow          Every client operation. Until the run is stored, ``ops/`` holds the recordings.
    final.npz          The int64 values in each workload's table at the end, by workload.
    restored.npz       The same for a server that was restored from a backup, if there was one.
    changes.jsonl      What the consumer of the cdc workload received, if there was one.
    connections.jsonl  The attempts of the connection probe, if there was one.
    output.log         The output of the user's program, if there was one.
    logs/              The end of each node's logs, for the user to read.

``run.json`` is written last, with an atomic rename, so a directory that contains it is complete.
"""

from __future__ import annotations

import json
import shutil
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final
from zipfile import BadZipFile

import numpy as np

from outlast._internal.base.documents import JSON, document_of, value_of
from outlast._internal.base.errors import HistoryError
from outlast._internal.base.files import atomic_path, write_atomic
from outlast._internal.results.history.changes import CHANGES_FILE, event_line, read_changes
from outlast._internal.results.history.connections import CONNECTIONS_FILE, read_attempts
from outlast._internal.results.history.envelope import RUN_VERSION, read_envelope
from outlast._internal.results.history.features import FeatureRecord
from outlast._internal.results.history.history import (
    FaultRecord,
    FinalRead,
    History,
    LogExcerpt,
    NodeObservation,
    ResourceSample,
    RestoredRead,
)
from outlast._internal.results.history.lateness import Lateness
from outlast._internal.results.history.op import I64, Ops
from outlast._internal.results.history.operator_actions import OperatorAction
from outlast._internal.results.history.ops_file import load_ops, write_ops
from outlast._internal.results.history.programs import ProgramRecord
from outlast._internal.results.history.reading import read_ops

FORMAT_VERSION: Final = RUN_VERSION
RECORDINGS: Final = "ops"
_RUN_FILE: Final = "run.json"
_OPS_FILE: Final = "ops.arrow"
_FINAL_FILE: Final = "final.npz"
_RESTORED_FILE: Final = "restored.npz"
CONFIG_FOLDER: Final = "config"


@dataclass(frozen=True, slots=True)
class RunDocument:
    """A run's description and findings, which are stored together with its history.

    Attributes:
        replay: The command that repeats the run.
        started: The wall-clock start time, in the format of ``clock.timestamp``.
        cluster: The resolved cluster spec, as a document.
        drill: The resolved drill, as a document.
        versions: The versions of Outlast and of the programs under test, by name.
        plan: The planned steps of the timeline.
        findings: One JSON object per check, in the same form as in a JSON report.
        notes: Other measurements and details that reports show.
    """

    name: str
    system: str
    profile: str
    seed: int
    replay: str
    started: str
    verdict: str = ""
    cluster: Mapping[str, JSON] = field(default_factory=dict)
    drill: Mapping[str, JSON] = field(default_factory=dict)
    versions: Mapping[str, str] = field(default_factory=dict)
    plan: tuple[Mapping[str, JSON], ...] = ()
    findings: tuple[Mapping[str, JSON], ...] = ()
    notes: Mapping[str, JSON] = field(default_factory=dict)


def save_run(folder: Path, history: History, document: RunDocument) -> None:
    """Write a run to ``folder``, which is created if necessary. A run that is already stored there is replaced.

    The operations go into one file. The workers' raw recordings in ``ops/`` are deleted after everything else is
    written.

    Raises:
        HistoryError: The run cannot be written.
    """
    try:
        folder.mkdir(parents=True, exist_ok=True)
        write_ops(folder / _OPS_FILE, history.ops)
        if history.final is not None:
            _write_values(folder / _FINAL_FILE, _all_values(history.final))
        else:
            (folder / _FINAL_FILE).unlink(missing_ok=True)
        if history.restored is not None:
            _write_values(folder / _RESTORED_FILE, history.restored.values)
        else:
            (folder / _RESTORED_FILE).unlink(missing_ok=True)
        if history.changes:
            write_atomic(folder / CHANGES_FILE, "".join(map(event_line, history.changes)))
        if history.connections:
            write_atomic(
                folder / CONNECTIONS_FILE, "".join(attempt.line() for attempt in history.connections)
            )
        _write_json(folder / _RUN_FILE, _to_json(history, document))
        shutil.rmtree(folder / RECORDINGS, ignore_errors=True)
    except OSError as error:
        raise HistoryError(f"cannot store the run: {error}", file=str(folder)) from error


def is_stored(folder: Path) -> bool:
    """Return whether a directory holds a completely stored run."""
    return (folder / _RUN_FILE).is_file()


def save_document(folder: Path, document: RunDocument) -> None:
    """Replace the document of a stored run and keep its history, as is needed after the run is checked again."""
    run = _read_json(folder / _RUN_FILE)
    run["document"] = document_of(document)
    _write_json(folder / _RUN_FILE, run)


def load_run(folder: Path) -> tuple[History, RunDocument]:
    """Return the history and the document of a stored run. Raises HistoryError naming the file at fault."""
    path = folder / _RUN_FILE
    run = _read_json(path)
    try:
        final = _final(run["final"], _read_values(folder / _FINAL_FILE)) if run["final"] else None
        history = History(
            ops=replace(_load_any_ops(folder), probes=tuple(run.get("probes", ()))),
            faults=tuple(value_of(FaultRecord, fault) for fault in run["faults"]),
            observations=tuple(NodeObservation(*row) for row in run["observations"]),
            final=final,
            start_ns=run["start_ns"],
            end_ns=run["end_ns"],
            complete=run["complete"],
            steady_s=run.get("steady_s", 0.0),
            restored=_restored(run.get("restored"), folder / _RESTORED_FILE),
            lateness=value_of(Lateness, run["lateness"]) if run.get("lateness") else None,
            said=tuple(value_of(LogExcerpt, entry) for entry in run.get("said", ())),
            changes=read_changes(folder),
            connections=read_attempts(folder),
            programs=tuple(value_of(ProgramRecord, entry) for entry in run.get("programs", ())),
            features=value_of(FeatureRecord, run["features"]) if run.get("features") else None,
            resources=tuple(ResourceSample(*row) for row in run.get("resources", ())),
            operator_actions=tuple(
                value_of(OperatorAction, entry) for entry in run.get("operator_actions", ())
            ),
        )
        return history, value_of(RunDocument, run["document"])
    except (KeyError, TypeError, ValueError) as error:
        raise HistoryError(
            f"not an Outlast run file: {type(error).__name__}: {error}", file=str(path)
        ) from error


def load_notes(folder: Path) -> dict[str, JSON]:
    """Return the notes of a stored run, without reading its operations. Raises HistoryError."""
    return dict(_read_json(folder / _RUN_FILE)["document"]["notes"])


def _load_any_ops(folder: Path) -> Ops:
    stored = folder / _OPS_FILE
    return load_ops(stored) if stored.exists() else read_ops(folder / RECORDINGS)


def _to_json(history: History, document: RunDocument) -> dict[str, Any]:
    final, restored = history.final, history.restored
    return {
        "format": "outlast-run",
        "version": FORMAT_VERSION,
        "document": document_of(document),
        "start_ns": history.start_ns,
        "end_ns": history.end_ns,
        "complete": history.complete,
        "steady_s": history.steady_s,
        "faults": [document_of(fault) for fault in history.faults],
        "observations": [list(document_of(observation).values()) for observation in history.observations],
        "final": None
        if final is None
        else document_of(
            final,
            values=sorted(final.values),
            strays={node: sorted(values) for node, values in final.strays.items()},
        ),
        "lateness": None if history.lateness is None else document_of(history.lateness),
        "said": [document_of(entry) for entry in history.said],
        "resources": [list(document_of(sample).values()) for sample in history.resources],
        "programs": [document_of(record) for record in history.programs],
        "features": None if history.features is None else document_of(history.features),
        "probes": list(history.ops.probes),
        "operator_actions": [document_of(action) for action in history.operator_actions],
        "restored": None if restored is None else document_of(restored, values=sorted(restored.values)),
    }


def _all_values(final: FinalRead) -> dict[str, I64]:
    """Return the values that were read back after the run, as arrays by workload name.

    If a node's data may differ from the primary's, its arrays are included too, under ``node/workload``.
    """
    strays = {
        f"{node}/{name}": array for node, values in final.strays.items() for name, array in values.items()
    }
    return {**final.values, **strays}


def _final(stored: dict[str, Any], values: dict[str, I64]) -> FinalRead:
    missing = [name for name in stored["values"] if name not in values]
    if missing:
        raise ValueError(f"{_FINAL_FILE} has no values for {', '.join(missing)}")
    strays = {
        node: {name: values[f"{node}/{name}"] for name in names}
        for node, names in stored.get("strays", {}).items()
    }
    return value_of(
        FinalRead, stored, values={name: values[name] for name in stored["values"]}, strays=strays
    )


def _restored(stored: dict[str, Any] | None, path: Path) -> RestoredRead | None:
    if stored is None:
        return None
    values = _read_values(path)
    return value_of(RestoredRead, stored, values={name: values[name] for name in stored["values"]})


def _write_values(path: Path, values: Mapping[str, I64]) -> None:
    with atomic_path(path) as new, new.open("wb") as file:
        np.savez(file, **values)  # type: ignore[arg-type]  # numpy types its own allow_pickle into the **kwds


def _read_values(path: Path) -> dict[str, I64]:
    try:
        with np.load(path, allow_pickle=False) as stored:
            return {name: stored[name].astype(np.int64) for name in stored.files}
    except (OSError, EOFError, ValueError, BadZipFile) as error:
        raise HistoryError(
            f"cannot read the stored result of the final read: {error}", file=str(path)
        ) from error


def _write_json(path: Path, value: dict[str, Any]) -> None:
    write_atomic(path, json.dumps(value, indent=1), synced=True)


def _read_json(path: Path) -> dict[str, Any]:
    if not path.exists():
        raise HistoryError(
            "no such file",
            file=str(path),
            hint="repeat the run; this file is missing if the run was stopped before it finished",
        )
    return read_envelope(path, "run", FORMAT_VERSION)


def configuration_folder(store: str) -> str:
    """Return the directory with a run's configuration files, or "" if the run has none."""
    folder = Path(store, CONFIG_FOLDER)
    return str(folder) if store and folder.is_dir() else ""
