"""The record of one finished run, as an assessment's journal holds it."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, Final, Self

from pydantic import TypeAdapter

from outlast._internal.assess.outcome import RunOutcome
from outlast._internal.base.documents import JSON, Documented
from outlast._internal.base.secrets import hide
from outlast._internal.results.history.assessment import FindingKind
from outlast._internal.results.history.journal import Journal

_FILE: Final = "runs.jsonl"
_PATH_FIELDS: Final = frozenset({"store", "failed_script_lines"})
"""The texts that are not redacted. They must match files, and ``/bin/set_password:12`` only looks like a secret."""


@dataclass(frozen=True, slots=True)
class TrialKey:
    """Identifies one drill on one configuration.

    Attributes:
        failure: The drill's name.
        fix: A digest of the changed settings, or "" for the user's own configuration.
        suspected: The finding that the simulation predicted, if it proposed the drill.
    """

    failure: str
    fix: str = ""
    suspected: FindingKind | None = None


def digest_settings(settings: Mapping[str, object]) -> str:
    """Return the ``fix`` of a ``TrialKey``."""
    if not settings:
        return ""
    return hashlib.sha256(json.dumps(dict(settings), sort_keys=True).encode()).hexdigest()[:8]


@dataclass(frozen=True, slots=True)
class FinishedRun(Documented):
    """One run of a trial.

    Attributes:
        is_before_repair: Whether the run showed nothing, and the user may have repaired the cluster since. It stays
            listed, but does not use up one of its trial's attempts.
    """

    trial: TrialKey
    outcome: RunOutcome
    took_s: float = 0.0
    is_before_repair: bool = False

    def to_document(self) -> dict[str, JSON]:
        """Return the record without secrets."""
        document = _adapter().dump_python(self, mode="json")
        return {key: _hide_secrets(value) for key, value in document.items()}

    @classmethod
    def from_document(cls, document: Mapping[str, Any]) -> Self:
        record: Self = _adapter().validate_python(document)
        return record


def open_journal(store: Path) -> Journal[FinishedRun]:
    """Return the journal in an assessment's directory, which is empty at first. Raises HistoryError."""
    return Journal(store / _FILE, FinishedRun)


@cache
def _adapter() -> TypeAdapter[Any]:
    return TypeAdapter(FinishedRun)


def _hide_secrets(value: JSON) -> JSON:
    """Redact every text at any depth. That includes the keys of a mapping, which may come from a log."""
    if isinstance(value, dict):
        return {
            hide(key): item if key in _PATH_FIELDS else _hide_secrets(item) for key, item in value.items()
        }
    if isinstance(value, list):
        return [_hide_secrets(item) for item in value]
    return hide(value) if isinstance(value, str) else value
