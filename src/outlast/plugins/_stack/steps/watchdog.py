"""Provides Patroni's watchdog device, and checks it without opening it, which would arm it."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from typing import Final

from outlast.plugins._deployment.settings import dig
from outlast.plugins._stack.steps.patroni_node import LOAD_FUNCTIONS, PatroniHost
from outlast.plugins._stack.steps.shell import host_steps

_USUAL_DEVICE: Final = "/dev/watchdog"


def requires_watchdog(node: PatroniHost) -> bool:
    """Return whether a node cannot become the primary without its watchdog."""
    return str(dig(node.settings, "watchdog", "mode")).lower() in ("require", "required")


def _device(node: PatroniHost) -> str:
    return str(dig(node.settings, "watchdog", "device") or _USUAL_DEVICE)


def device_steps(nodes: Sequence[PatroniHost]) -> list[str]:
    """Return the steps that must succeed on every node before a file requires the device."""
    return [
        *host_steps(
            "Give Patroni a watchdog device, now and at each start.",
            {node.name: _provide(node) for node in nodes},
            is_tested=True,
        ),
        *host_steps(
            "Check that Patroni can use the device, and that no other program holds it. This does not arm it.",
            {node.name: _check(node) for node in nodes},
            is_tested=True,
        ),
    ]


def _provide(node: PatroniHost) -> list[str]:
    """A drop-in loads the module, because some distributions keep modules-load.d from loading softdog."""
    device, user = _device(node), node.service.unit.get("User", "root")
    directory = shlex.quote(f"/etc/systemd/system/{node.service.unit.name}.service.d")
    is_usual = device in (_USUAL_DEVICE, f"{_USUAL_DEVICE}0")
    chown = shlex.join(["chown", user, device])
    return [
        *([f"[ -e {device} ] || modprobe softdog"] if is_usual else []),
        chown,
        f"install -d {directory}",
        f"cat > {directory}/outlast-watchdog.conf <<'END'",
        "[Service]",
        *(["ExecStartPre=-+/sbin/modprobe softdog"] if is_usual else []),
        f"ExecStartPre=-+/bin/{chown.replace('%', '%%')}",
        "END",
        "systemctl daemon-reload",
    ]


def _check(node: PatroniHost) -> list[str]:
    device, user = shlex.quote(_device(node)), shlex.quote(node.service.unit.get("User", "root"))
    names = f"\\( -lname {device} -o -lname {device}0 \\)"  # /dev/watchdog is another name for /dev/watchdog0
    return [
        LOAD_FUNCTIONS,
        "pid=$(property MainPID)",
        f"property ExecStartPre | grep -qF {device}",
        f'nsenter -m -t "$pid" runuser -u {user} -- test -w {device}',
        f'[ "$(property DevicePolicy)$(property DeviceAllow)" = auto ] || property DeviceAllow | grep -qF {device}',
        f'if find /proc/[0-9]*/fd {names} -xtype c 2> /dev/null | grep -v "^/proc/$pid/"; then exit 1; fi',
    ]


def armed_steps(nodes: Sequence[PatroniHost]) -> list[str]:
    """Return the step that checks the result."""
    commands = {}
    for node in nodes:
        device = f'"$(realpath {shlex.quote(_device(node))})"'
        holds_device = f'find "/proc/$(property MainPID)/fd" -lname {device} | grep -q .'
        commands[node.name] = [LOAD_FUNCTIONS, f"is_standby || {holds_device}"]
    return host_steps("Check that the primary has armed its watchdog.", commands, is_tested=True)
