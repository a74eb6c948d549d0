"""Emulates Debian's /etc/init.d/repmgrd, which reads /etc/default/repmgrd, as a systemd unit."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from outlast._internal.deployment.formats.units import split
from outlast._internal.deployment.hosts import StackHost

DEFAULTS: Final = "/etc/default/repmgrd"
DESCRIPTION: Final = "The lab's stand-in for /etc/init.d/repmgrd"


def variables_in(text: str) -> dict[str, str]:
    """Return the variables that the text of /etc/default/repmgrd sets, without their prefix ``REPMGRD_``."""
    lines = re.findall(r"(?m)^\s*(?:export\s+)?REPMGRD_(\w+)=(.*)", text)
    return {name: " ".join(split(re.sub(r"\s#.*", "", value))) for name, value in lines}


def is_enabled(variables: Mapping[str, str]) -> bool:
    """Return whether the variables from ``variables_in`` enable repmgrd."""
    return variables.get("ENABLED", "").lower().startswith("y")


def skip_reason(host: StackHost) -> str:
    """Return why Debian's init script would exit without starting repmgrd on a host, or ""."""
    variables = variables_in(host.text(DEFAULTS))
    if not is_enabled(variables):
        return f"REPMGRD_ENABLED is not yes in {DEFAULTS}"
    return "" if variables.get("CONF") else f"REPMGRD_CONF is not set in {DEFAULTS}"


def directives(host: StackHost, usual_config: str) -> list[str]:
    """Return the directives of a systemd unit that stands in for Debian's init script.

    If the script would not start repmgrd, the directives include a start condition, so that systemd skips the unit.
    """
    variables = variables_in(host.text(DEFAULTS))
    program, config = variables.get("BIN", "/usr/bin/repmgrd"), variables.get("CONF") or usual_config
    options = re.sub(r"(?<!\S)(-d|--(no-)?daemonize\S*)(?!\S)", "", variables.get("OPTS", ""))
    return [
        f"Description={DESCRIPTION}",
        "After=postgresql.service",
        *([f"ConditionPathExists=!{DEFAULTS}"] if skip_reason(host) else []),
        f"User={variables.get('USER', 'postgres')}",
        f"ExecStart={program} -f {config} {options} --daemonize=false",
    ]
