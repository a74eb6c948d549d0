"""The keys of a suite's YAML file, and their validation."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Annotated

from pydantic import AfterValidator
from pydantic.dataclasses import dataclass

from outlast._internal.base.config.document import did_you_mean
from outlast._internal.base.config.fields import STRICT, Line, Name, Switch, problem
from outlast._internal.base.config.loader import DRILLS, PRESETS
from outlast._internal.base.config.overrides import split_overrides
from outlast._internal.base.errors import ConfigError


def _one_of(known: Mapping[str, object], kind: str) -> Callable[[str], str]:
    def check(name: str) -> str:
        if name not in known:
            raise problem(f"unknown {kind} {name}", hint=did_you_mean(name, sorted(known)))
        return name

    return check


def _setting(text: str) -> str:
    try:
        split_overrides([text])
    except ConfigError as error:
        raise problem(f"{error.key or text} {error.reason}", hint=error.hint) from error
    return text


def _cluster_setting(text: str) -> str:
    if split_overrides([_setting(text)])[1]:
        raise problem(f"{text} is not a cluster setting", hint="move this setting to a drill or a test case")
    return text


def _reference(text: str) -> str:
    if not re.fullmatch(r"[\w.]+:\w+", text):
        raise problem(f"must be module:attribute, got {text!r}", hint="for example .checks:CHECKS")
    return text


_Drill = Annotated[Name, AfterValidator(_one_of(DRILLS, "drill"))]
_Preset = Annotated[Name, AfterValidator(_one_of(PRESETS, "preset"))]


@dataclass(frozen=True, kw_only=True, config=STRICT)
class ExpectedEntry:
    """The ``expected`` section of a test case in a suite file: the failure that its drill should find.

    ``lab.interfaces.weaknesses.Expected`` explains the keys.
    """

    why: Line
    checks: tuple[Line, ...] = ()
    must: Switch = False
    anomalies: tuple[Line, ...] = ()
    told: Line = ""

    def __post_init__(self) -> None:
        if not self.checks and not self.told:
            raise problem(
                "must list the checks that are expected to fail", hint="for example checks: [lost_writes]"
            )


@dataclass(frozen=True, kw_only=True, config=STRICT)
class CaseEntry:
    """One entry of ``cases`` in a suite file: a test that runs a drill with its own settings."""

    name: Name
    title: Line
    drill: _Drill
    system: _Preset | None = None
    settings: tuple[Annotated[Line, AfterValidator(_setting)], ...] = ()
    expected: ExpectedEntry | None = None


@dataclass(frozen=True, kw_only=True, config=STRICT)
class SuiteFile:
    """The top-level keys of a suite's YAML file. It is loaded into a ``Suite`` (see definition.py)."""

    title: Line = ""
    system: _Preset | None = None
    settings: tuple[Annotated[Line, AfterValidator(_cluster_setting)], ...] = ()
    watched: Switch = False
    own_systems: Switch = False
    targets_dcs: Switch = False
    drills: tuple[_Drill, ...] = ()
    checks: tuple[Annotated[Line, AfterValidator(_reference)], ...] = ()
    cases: tuple[CaseEntry, ...] = ()

    def __post_init__(self) -> None:
        for index, case in enumerate(self.cases):
            if case.system is None and self.system is None:
                raise problem("is required unless the suite sets a system", "cases", index, "system")
