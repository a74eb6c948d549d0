"""Lists the events of a run that explain an assessment's finding.

These are faults, changes of role, the damage done, the log lines that show the cause, and operator actions.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from outlast._internal.results.history.assessment import TimelineEvent
from outlast._internal.results.report.connections import is_about_connections

Document = Mapping[str, Any]

EVENTS_MAX: Final = 12
_ROLES: Final = {"primary": "is primary", "standby": "is a standby", "": "is unreachable"}


def timeline_of(report: Document, check: Document) -> tuple[TimelineEvent, ...]:
    """Return the events of a drill's JSON report that concern one of its checks, in order of time."""
    lines = (check.get("cause") or {}).get("lines", ())
    decisive = [
        *_faults(report),
        *_damage(report, check),
        *(
            TimelineEvent(line["at_s"], line["node"], f"{line['log']}: {line['text']}")
            for line in lines
            if line["log"] != "fault"
        ),
        *(
            TimelineEvent(action["at_s"], action["node"], f"Outlast, as the operator, {action['detail']}")
            for action in report["operator"]["actions"]
        ),
    ]
    roles = list(_roles(report))[: max(0, EVENTS_MAX - len(decisive))]
    return tuple(sorted([*decisive, *roles], key=lambda event: event.at_s))


def _faults(report: Document) -> Iterator[TimelineEvent]:
    for fault in report["faults"]:
        nodes = ", ".join(fault["targets"])
        params = ", ".join(f"{name}={value}" for name, value in fault["params"].items() if value)
        yield TimelineEvent(
            fault["at_s"], nodes, f"{fault['fault']} ({params})" if params else fault["fault"]
        )
        if fault["healed_s"] is not None:
            yield TimelineEvent(fault["healed_s"], nodes, f"{fault['fault']} ends")


def _roles(report: Document) -> Iterator[TimelineEvent]:
    """Yield each server's changes of role. Skip a standby that becomes unreachable and returns as a standby."""
    roles: dict[str, str] = {}
    changes = [change for change in report["transitions"] if change["source"] == "node"]
    answered: dict[str, str] = {}
    for place, change in enumerate(changes):
        node, role = change["node"], change["role"]
        following = next((later["role"] for later in changes[place + 1 :] if later["node"] == node), None)
        if not role and answered.get(node) == following == "standby":
            continue
        if roles.setdefault(node, role) != role:
            yield TimelineEvent(change["at_s"], node, _ROLES.get(role, f"is {role}"))
        roles[node] = role
        answered[node] = role or answered.get(node, "")


def _damage(report: Document, check: Document) -> Iterator[TimelineEvent]:
    details = check["evidence"][0]["details"] if check["evidence"] else {}
    if "lost_from_s" in details:
        node = details["node"] or ""
        yield TimelineEvent(details["lost_from_s"], node, "acknowledges the first write that is later lost")
        if details["lost_until_s"] > details["lost_from_s"]:
            yield TimelineEvent(details["lost_until_s"], "", "the last of the lost writes is acknowledged")
    elif is_about_connections(check):
        yield TimelineEvent(details["from_s"], "", "new connections begin to fail")
        ending = "commit again" if details["ended"] else "are still failing when the workload ends"
        yield TimelineEvent(details["until_s"], "", f"new connections {ending}")
    elif check["name"] == "outage" and "from_s" in details:
        yield TimelineEvent(details["from_s"], "", "the outage begins")
        ending = (
            "writes are acknowledged again"
            if details["ended"]
            else "the workload ends while writes are still failing"
        )
        yield TimelineEvent(details["until_s"], "", ending)
    elif check["name"] == "split_brain":
        for period in report["two_primaries"]:
            text = f"both are primary for {period['end_s'] - period['start_s']:.1f} s"
            yield TimelineEvent(period["start_s"], ", ".join(period["nodes"]), text)
