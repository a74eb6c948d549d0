"""Turns the known remedy for a failure's cause into advice, and into a command that reruns the drill with it."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Sequence
from dataclasses import dataclass

from outlast._internal.base.wording import joined
from outlast._internal.results.checkers.causes.cause import Cause


@dataclass(frozen=True, slots=True)
class Suggestion:
    """A change that may prevent a failure, but that no run has verified.

    Attributes:
        advice: What to change, as an instruction.
        cost: The drawback of the change, or "" if none is known.
        command: The command that repeats the run with the change, or "" if there is no such command.
        risk: How the change can lose data or cause downtime, or "" if no risk is known.
    """

    advice: str
    cost: str = ""
    command: str = ""
    risk: str = ""


def suggestions_for(cause: Cause, replay: str) -> tuple[Suggestion, ...]:
    """Return the suggested changes for a cause.

    Args:
        replay: The command that repeats the run.
    """
    if cause.change is None:
        return (Suggestion(cause.remedy, risk=cause.risk or ""),) if cause.remedy else ()
    settings = [_assignment(key, value) for key, value in cause.change.settings.items()]
    advice = f"Set {joined(settings)}."
    if cause.remedy:
        unstated = [setting for setting in settings if not _states(cause.remedy, setting)]
        also = "" if unstated == settings else "also "
        advice = cause.remedy + (f" For this cluster, {also}set {joined(unstated)}." if unstated else "")
    return (Suggestion(advice, cause.change.cost, _rerun(replay, settings), cause.risk or ""),)


def _states(advice: str, setting: str) -> bool:
    """Return whether ``advice`` already mentions a setting and its value, such as ``a.b=1`` or ``b to 1``."""
    key, _, value = setting.partition("=")
    values = "on|true" if value in ("on", "true") else re.escape(value)
    return bool(re.search(rf"\b{re.escape(key.rpartition('.')[2])}(=| to )({values})(?!\.?\w)", advice))


def _assignment(key: str, value: object) -> str:
    """Format a setting as the ``KEY=VALUE`` argument of ``--set``."""
    if isinstance(value, bool):
        return f"{key}={'on' if value and '.' not in key else json.dumps(value)}"
    return f"{key}={value if isinstance(value, str) else json.dumps(value)}"


def _rerun(replay: str, settings: Sequence[str]) -> str:
    """Return the ``replay`` command with ``settings`` added, or "" if that command cannot change cluster settings."""
    try:
        arguments = shlex.split(replay)
    except ValueError:
        return ""
    if arguments[1:2] not in (["drill"], ["chaos"], ["suite"]) or "--lab" in arguments:
        return ""
    replaced = tuple(f"{setting.partition('=')[0]}=" for setting in settings)
    kept = ["outlast"]
    end = arguments.index("--") if "--" in arguments else len(arguments)
    for argument in arguments[1:end]:
        if kept[-1] == "--set" and argument.startswith(replaced):
            kept.pop()
        else:
            kept.append(argument)
    return shlex.join(
        [*kept, *(part for setting in settings for part in ("--set", setting)), *arguments[end:]]
    )
