"""The ``operator`` key of a drill, which turns off the recovery actions that Outlast performs on a cluster."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Final, Literal, get_args

from pydantic import BeforeValidator

from outlast._internal.base.config.document import did_you_mean, kind_of
from outlast._internal.base.config.fields import Switch, problem

OperatorActionName = Literal[
    "start",
    "rejoin",
    "attach",
    "failover",
    "sync_standbys",
    "create_slot",
    "failover_script",
    "follow_script",
]
OPERATOR_ACTIONS: Final[tuple[str, ...]] = get_args(OperatorActionName)
"""The recovery actions that Outlast performs in place of a human operator, unless a drill turns them off."""


def _by_name(value: object) -> object:
    if isinstance(value, bool) or value in ("on", "off"):
        return dict.fromkeys(OPERATOR_ACTIONS, value)
    hint = f"actions: {', '.join(OPERATOR_ACTIONS)}"
    if not isinstance(value, Mapping):
        raise problem(
            f"must be on, off or a mapping such as {{attach: off}}, got {kind_of(value)}", hint=hint
        )
    for name in value:
        if name not in OPERATOR_ACTIONS:
            raise problem(
                f"unknown operator action {name}",
                str(name),
                hint=did_you_mean(str(name), OPERATOR_ACTIONS),
            )
    return value


OperatorSwitches = Annotated[
    Mapping[str, Switch],
    BeforeValidator(
        _by_name,
        json_schema_input_type=bool
        | Literal["on", "off"]
        | dict[OperatorActionName, bool | Literal["on", "off"]],
    ),
]
"""Whether each operator action is enabled, by action name. An action that is not listed is enabled."""


def turned_off(switches: Mapping[str, object]) -> tuple[str, ...]:
    """Return the names of the actions that are off."""
    return tuple(name for name in OPERATOR_ACTIONS if not switches.get(name, True))
