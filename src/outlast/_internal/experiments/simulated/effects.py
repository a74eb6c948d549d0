"""Describes the steps (faults and operator actions) of a simulated scenario.

The steps are turned into a sentence for the scenario's title, and into categories by which similar findings are
grouped.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from outlast._internal.experiments.simulated.scenarios import PRIMARY, STANDBY, ScenarioSpace, ScenarioStep

_ISOLATE: Final = "net_partition (isolate)"


@dataclass(frozen=True, slots=True)
class _StepMeaning:
    """How one kind of fault or operator action is categorised and described.

    Attributes:
        effect: The category of the step's effect. Steps in the same category are equivalent when findings are
            grouped.
        clause: A template that describes the step, with the fields ``on``, ``time`` and ``to``.
    """

    effect: str
    clause: str


_MEANINGS: Final = {
    label: _StepMeaning(effect, clause)
    for effect, clauses in {
        "node unreachable": {
            "host_power_off": "{on} loses power{time}",
            "host_frozen": "{on} freezes{time}",
            _ISOLATE: "{on} is cut off from the network{time}",
        },
        "manager gone": {
            "process_kill (manager)": "the cluster manager on {on} is killed{time}",
            "process_stop (manager)": "the cluster manager on {on} is stopped{time}",
            "process_pause (manager)": "the cluster manager on {on} hangs{time}",
        },
        "server down": {
            # The clauses for kill and stop omit the duration, because the manager may restart the server before the
            # fault is healed.
            "process_kill (server)": "the database on {on} crashes",
            "process_stop (server)": "the database on {on} is shut down",
            "process_pause (server)": "the database on {on} hangs{time}",
        },
        "replication cut": {
            "net_partition (replication-only)": "{on} loses its replication connections{time}",
            "net_partition (two-way, nodes)": "{on} is cut off from the other nodes{time}",
        },
        "DCS cut": {"net_partition (dcs-only)": "{on} is cut off from the DCS{time}"},
        "DCS down": {"dcs_kill": "{on} is down{time}", "dcs_pause": "{on} hangs{time}"},
        # Each operator action is its own category, because each runs different code in the cluster manager and can
        # have its own bugs.
        "restart": {"restart": "an operator restarts {on}"},
        "switchover": {"switchover": "an operator requests a switchover{to}"},
        "failover": {"failover": "an operator forces a failover{to}"},
    }.items()
    for label, clause in clauses.items()
}
_BROAD_EFFECTS: Final = {
    **dict.fromkeys(("node unreachable", "isolated", "server down", "replication cut"), "no replication"),
    **dict.fromkeys(("manager gone", "DCS cut"), "no coordination"),
    **dict.fromkeys(("switchover", "failover"), "handover"),
}
_TARGETS: Final = {
    PRIMARY: "the primary",
    "one-standby": "a standby",
    "sync-standby": "the synchronous standby",
    "dcs-leader": "the DCS leader",
    "dcs-majority": "a majority of the DCS",
    "dcs-all": "the entire DCS",
}


def step_effect(space: ScenarioSpace, step: ScenarioStep, *, broad: bool) -> tuple[str, str]:
    """Return the role that a step targets and the category of its effect. An unknown fault is its own category.

    Args:
        broad: Whether to merge the categories into a few, such as "no replication" and "no coordination".
    """
    role = space.role(step)
    effect = _MEANINGS[step.label].effect if step.label in _MEANINGS else step.label
    if role == PRIMARY and step.label == _ISOLATE:
        effect = "isolated"  # unlike a dead primary, an isolated primary still accepts writes
    return role if role in (PRIMARY, STANDBY) else "dcs", _BROAD_EFFECTS.get(
        effect, effect
    ) if broad else effect


def scenario_sentence(space: ScenarioSpace, steps: tuple[ScenarioStep, ...], chars_max: int) -> str:
    """Describe the steps in one sentence. To fit ``chars_max``, drop the durations and then the last steps."""

    def sentence(count: int, *, timed: bool) -> str:
        clauses = [_clause(space, steps, place, timed=timed) for place in range(count)]
        if left := len(steps) - count:
            clauses.append(f"{left} more step follows" if left == 1 else f"{left} more steps follow")
        text = ", then ".join(clauses)
        return text[0].upper() + text[1:]

    shorter = [sentence(count, timed=False) for count in range(len(steps), 0, -1)]
    fitting = (text for text in (sentence(len(steps), timed=True), *shorter) if len(text) <= chars_max)
    return next(fitting, shorter[-1][:chars_max])


def _clause(space: ScenarioSpace, steps: tuple[ScenarioStep, ...], place: int, *, timed: bool) -> str:
    step = steps[place]
    roles_hold = all(space.role(earlier) == STANDBY for earlier in steps[:place])
    if step.on in _TARGETS:
        on = _TARGETS[step.on]
    elif space.role(step) == PRIMARY:
        on = _TARGETS[PRIMARY] if roles_hold else "the original primary"
    else:
        on = f"standby {step.on}" if roles_hold and space.role(step) == STANDBY else f"node {step.on}"
    time = f" for {max(1, round(step.lasts_s))} s" if timed and step.lasts_s else ""
    to = f" to {step.params['to']}" if step.params.get("to") else ""
    if step.label in _MEANINGS:
        return _MEANINGS[step.label].clause.format(on=on, time=time, to=to)
    return f"{on} gets {step.label}{to}{time}"
