"""One call that judges a history: ``outlast.check(…)``, which ``outlast check`` makes too.

checked = outlast.check("history.edn", model="register")
assert checked.verdict == "pass", checked.checks[0].summary
"""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from pathlib import Path

from outlast.checkers.base import Finding, Verdict, worst
from outlast.checkers.judge import DEFAULT_TIMEOUT_S, checkers_for, judge
from outlast.checkers.models import STRICT, model_names
from outlast.clock import deadline_ns
from outlast.errors import ConfigError, HistoryError
from outlast.former_name import current_format
from outlast.history.formats import guess_format, read_history, read_history_text
from outlast.history.formats.definition import FORMAT_DEFINITIONS, format_names
from outlast.history.formats.guess import guess_of, guess_text_format
from outlast.history.formats.limits import DEFAULT_MAX_BYTES, ReadingTimeoutError
from outlast.history.history import JSON, History
from outlast.history.sketch import sketch


@dataclass(frozen=True, slots=True)
class Checked:
    """What was found in a history.

    verdict: the worst of the checks'. checks: one Finding a checker: ``name``, ``verdict``, ``summary``, ``anomalies``
    (how many, by name), ``evidence``, ``elapsed_s``. format, model, consistency: by what it was read and judged.
    guessed: whether the format was guessed. history: what was read; without ops if the deadline ended reading.
    """

    verdict: Verdict
    checks: tuple[Finding, ...]
    format: str
    model: str
    consistency: str
    guessed: bool
    history: History = field(repr=False)


def check(
    path_or_text: str | os.PathLike[str],
    format: str | None = None,
    model: str | None = None,
    consistency: str = STRICT,
    deadline_s: float = DEFAULT_TIMEOUT_S,
    *,
    initial: JSON = None,
    max_bytes: int | None = DEFAULT_MAX_BYTES,
) -> Checked:
    """Judge a history: a file, a folder, or the text itself.

    path_or_text: a string with a line break is a text, and so is one that names no file and begins as a history does.
    format: one of FORMATS, None to have it guessed. model: one of MODELS, None where the format is made for one.
    consistency: for transactions. deadline_s: for reading and all checkers together; beyond it the verdict is
    ``unknown``. initial: what registers and counters hold before the history begins. max_bytes: the limit on a file's
    size, uncompressed; None for no limit. Raises ConfigError for a name that is none and HistoryError, naming file and
    line, for a history that cannot be read, that is too large or that the model cannot take.
    """
    format = current_format(format)
    if format is not None and format not in FORMAT_DEFINITIONS:
        raise ConfigError(
            f"unknown format {format}", key="format", hint=f"choose one of: {', '.join(format_names())}"
        )
    if model is not None:
        _check_names(model, consistency, initial)  # before a long file is read
    text = path_or_text if isinstance(path_or_text, str) and _is_text(path_or_text) else None
    guessed = format is None
    deadline = deadline_ns(deadline_s)
    if format is None:
        format = guess_format(Path(path_or_text)) if text is None else guess_text_format(text)
    model = _model(model, format)
    _check_names(model, consistency, initial)
    try:
        if text is None:
            history = read_history(
                Path(path_or_text), format, model=model, deadline=deadline, max_bytes=max_bytes
            )
        else:
            history, _ = read_history_text(text, format, deadline=deadline)
    except ReadingTimeoutError as error:
        unread = Finding("reading", Verdict.UNKNOWN, f"{error.message}; allow more time with --deadline")
        return Checked(unread.verdict, (unread,), format, model, consistency, guessed, History(sketch("")))
    try:
        checks = judge(history, model, consistency, deadline, initial=initial)
    except HistoryError as error:
        if text is not None or str(path_or_text) in error.message:
            raise
        raise HistoryError(error.message, file=str(path_or_text), hint=error.hint) from error
    verdict = worst(finding.verdict for finding in checks)
    return Checked(verdict, checks, format, model, consistency, guessed, history)


def _model(model: str | None, format: str) -> str:
    if model is None and not (model := FORMAT_DEFINITIONS[format].model):
        raise ConfigError("is required", key="--model", hint=f"choose one of: {', '.join(model_names())}")
    return model


def _check_names(model: str, consistency: str, initial: JSON) -> None:
    checkers_for(History(sketch("")), model, consistency, initial)


def _is_text(given: str) -> bool:
    if "\n" in given or not given.strip():
        return True
    try:
        return not Path(given).exists() and guess_of(given.encode()) is not None
    except (OSError, ValueError):  # longer than a name can be, or with a NUL
        return guess_of(given.encode()) is not None
