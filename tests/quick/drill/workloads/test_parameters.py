"""A workload's typed parameters accept what they declare and refuse the rest."""

from __future__ import annotations

from typing import Any

import pytest

from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.workloads import WORKLOADS, Workload
from outlast._internal.drill.workloads.parameters import Parameter


class Typed(Workload):
    name = "typed"
    parameters = (
        Parameter("size", "int", 4096, "bytes of a value", minimum=1),
        Parameter("share", "float", 0.5, "of reads", minimum=0, maximum=1),
        Parameter("wait", "bool", False, "whether to wait for a replica"),
        Parameter("mode", "string", "fast", "how to write", choices=("fast", "safe")),
        Parameter("pause", "duration", "250ms", "between ops", maximum=60),
        Parameter("tags", "list", None, "to write with each op"),
    )


def test_defaults_are_typed_and_a_parameter_without_one_is_left_out() -> None:
    assert Typed().resolve({}) == {"size": 4096, "share": 0.5, "wait": False, "mode": "fast", "pause": 0.25}


@pytest.mark.parametrize(
    ("name", "given", "value"),
    [
        ("size", 10**6, 10**6),
        ("share", 0, 0.0),
        ("wait", "on", True),
        ("wait", False, False),
        ("mode", "safe", "safe"),
        ("pause", "1m", 60.0),
        ("pause", 0, 0.0),
        ("tags", [], []),
        ("tags", ("a", "b"), ["a", "b"]),
    ],
)
def test_a_stated_value_reaches_the_workload_in_its_type(name: str, given: object, value: object) -> None:
    resolved = Typed().resolve({name: given})[name]
    assert (resolved, type(resolved)) == (value, type(value))


@pytest.mark.parametrize(
    ("name", "given", "reason"),
    [
        ("size", 0, "must be an integer of at least 1, got 0"),
        ("size", True, "must be an integer of at least 1, got True"),
        ("size", None, "must be an integer of at least 1, got None"),
        ("share", float("nan"), "must be a number from 0 to 1, got nan"),
        ("share", "0,5", "must be a number from 0 to 1, got '0,5'"),
        ("wait", 1, "must be true or false, got 1"),
        ("mode", "slow", "must be one of fast, safe, got 'slow'"),
        ("pause", "2m", "must be a duration of at most 60 s, got '2m'"),
        ("pause", [1], "must be a duration of at most 60 s, got [1]"),
        ("tags", "a", "must be a list of strings"),
        ("tags", [1], "must be a list of strings"),
        ("colour", 1, "unknown setting for this workload"),
    ],
)
def test_any_other_value_is_refused_under_its_key(name: str, given: object, reason: str) -> None:
    with pytest.raises(ConfigError) as raised:
        Typed().resolve({name: given})
    assert (raised.value.key, raised.value.reason) == (f"workload.typed.{name}", reason)


@pytest.mark.parametrize("declared", [("rate", "int", 1), ("n", "integer", 1), ("n", "int", "1")])
def test_a_mistake_in_a_declaration_is_raised_at_once(declared: Any) -> None:
    with pytest.raises(ValueError, match="parameter"):
        Parameter(*declared, "about")


def test_every_parameter_of_a_built_in_workload_is_described() -> None:
    assert all(parameter.about for workload in WORKLOADS.values() for parameter in workload.parameters)
