"""Instructions for a rolling restart of a cluster, including where writes will pause."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.deployment.model.parameters import STANDBY_LIMITS
from outlast._internal.postgres.editing.editor import SettingsChange, untested
from outlast._internal.systems.patroni.settings import may_lead, member_tags

_EACH_STANDBY: Final = "On each standby in turn, restart {}, and wait until the standby streams again"
_RESTART_PATRONI: Final = "systemctl restart UNIT"
CTL_CONFIG: Final = (
    "Give patronictl your patroni.yml: add -c FILE before the subcommand, or set PATRONICTL_CONFIG_FILE."
)
_UNIT_NAME: Final = (
    "UNIT is the service that runs Patroni, such as patroni or patroni@15-main. "
    "systemctl list-units --state=running shows its name."
)
_RESTART_POSTGRESQL: Final = "patronictl restart --pending CLUSTER MEMBER"
_AFTER_LOWER_LIMIT: Final = (
    "Patroni keeps a higher limit on the standbys until the primary has restarted. If a standby still shows a "
    f"pending restart, restart it again: {_RESTART_POSTGRESQL}"
)


def _standbys(spec: ClusterSpec, program: str, command: str) -> list[str]:
    pause = "" if spec.sync == "off" else ". Writes pause if no other standby can confirm them"
    return [f"{_EACH_STANDBY.format(program)}{pause}: {command}"] if len(spec.nodes) > 1 else []


def restart_patroni(spec: ClusterSpec) -> list[str]:
    """Return the steps of a rolling restart of Patroni, with a switchover if a standby can be promoted.

    The steps tell the user to stop if the switchover fails. It can fail because Patroni does not promote a
    standby that requires a watchdog but has none.
    """
    standbys = _standbys(spec, "Patroni", _RESTART_PATRONI)
    if not any(node.role == "standby" and may_lead(member_tags(node)) for node in spec.nodes):
        return [
            *standbys,
            untested(f"On the primary, restart Patroni. Writes pause until it is back: {_RESTART_PATRONI}"),
        ]
    candidate = "a standby without lag" if spec.sync == "off" else "a synchronous standby"
    return [
        *standbys,
        f"Switch over to {candidate}, and stop here if that fails. Writes pause and sessions are closed: "
        "patronictl switchover --candidate STANDBY CLUSTER",
        f"On the former primary, restart Patroni{'' if spec.sync == 'off' else '. Writes pause as for a standby'}: "
        + _RESTART_PATRONI,
    ]


def restart_postgresql(change: SettingsChange) -> list[str]:
    """Return the steps of a rolling restart of PostgreSQL.

    The first step waits for all members, because ``--pending`` skips a member that has not seen the change.
    """
    spec = change.after
    has_limit = len(spec.nodes) > 1 and not change.parameters.keys().isdisjoint(STANDBY_LIMITS)
    return [
        "Wait until every member shows a pending restart: patronictl list",
        *_standbys(spec, "PostgreSQL", _RESTART_POSTGRESQL),
        f"On the primary, restart PostgreSQL. Writes pause and sessions are closed: {_RESTART_POSTGRESQL}",
        *([_AFTER_LOWER_LIMIT] if has_limit else []),
    ]


def with_ctl_config(steps: list[str]) -> list[str]:
    """Return the steps, with one note before the first use of patronictl and one before the first use of UNIT.

    The notes explain how patronictl finds its configuration, and that UNIT is a placeholder for a systemd unit.
    """
    return _with_note(_with_note(steps, CTL_CONFIG, "patronictl "), _UNIT_NAME, " UNIT")


def _with_note(steps: list[str], note: str, word: str) -> list[str]:
    steps = [step for step in steps if step != note]
    first = next((index for index, step in enumerate(steps) if word in step), None)
    return steps if first is None else [*steps[:first], note, *steps[first:]]
