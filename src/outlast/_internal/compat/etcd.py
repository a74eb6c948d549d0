"""Lets ``start_member`` take the arguments of release 0.2."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import SimpleNamespace

from outlast._internal.base.config.cluster import NodeSpec
from outlast._internal.lab.hosts.base import Host
from outlast._internal.systems.etcd import member
from outlast._internal.systems.etcd.member import EtcdTiming
from outlast._internal.systems.etcd.section import ELECTION, HEARTBEAT


async def start_member(
    host: Host,
    members: Sequence[NodeSpec],
    options: Mapping[str, str] | EtcdTiming | None = None,
    *,
    pace: EtcdTiming | None = None,
    program: str | None = None,
    more: Sequence[str] = (),
    env: Mapping[str, str] | None = None,
) -> None:
    """Start the etcd member that has the host's name.

    Args:
        options: etcd's options, or only its timing.
        pace: The timing, in place of ``options``.
        more: Further command-line arguments, which take precedence.
    """
    given = pace or options
    if given is None:
        raise TypeError("start_member() needs options or pace")
    if isinstance(given, EtcdTiming):
        given = {
            HEARTBEAT: str(given.heartbeat_ms),
            ELECTION: str(given.election_ms),
            "logger": "zap",
            "log-level": "warn",
        }
    await member.start_member(host, members, {**given, **_as_options(more)}, program=program, env=env)


def _as_options(arguments: Sequence[str]) -> dict[str, str]:
    """Parse arguments of the forms ``--name=value``, ``--name value`` and ``--switch``."""
    options = {}
    without_value = ""
    for argument in arguments:
        if without_value and not argument.startswith("-"):
            options[without_value], without_value = argument, ""
            continue
        name, equals, value = argument.lstrip("-").partition("=")
        options[name] = value if equals else "true"
        without_value = "" if equals else name
    return options


replacements = SimpleNamespace(start_member=start_member)
