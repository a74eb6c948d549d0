"""Records how the lab's services differ from the user's units. Source: systemd.exec(5)."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.deployment.formats.units import (
    CONDITIONS,
    STOPPED,
    enabled_units,
    is_masked,
    listed_units,
    real_name,
)
from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.deployment.model.patroni import local_config
from outlast._internal.deployment.services import (
    DEFAULT_UNITS,
    SERVERS,
    STORES,
    HostService,
    configured_services,
    services_at_boot,
    skip_reason,
)
from outlast._internal.deployment.stack.used_files import text_read_by

_HONOURED: Final = re.compile(
    r"Exec(Start(Pre|Post)?|Stop(Post)?|Reload)|Type|User|Environment(File)?|WorkingDirectory|PIDFile|RemainAfterExit"
    r"|Restart(Sec|PreventExitStatus)?|SuccessExitStatus|StartLimit(Burst|Interval(Sec)?)|Kill(Mode|Signal)"
    r"|Timeout(Start|Stop)?Sec|After|Before|Wants|Requires|PartOf|PermissionsStartOnly|(Runtime|State|Logs)Directory"
    rf"|(Condition|Assert)({'|'.join(CONDITIONS)})|Description|Documentation|WantedBy|Alias"
)
_HARMLESS: Final = re.compile(
    r"(Supplementary)?Groups?|Also|Limit\w+|OOMScoreAdjust|Nice|(IO|CPU)Scheduling\w+|Standard(Input|Output|Error)"
    r"|Syslog\w+|Log(Level|Rate|Extra|Name)\w+|UMask|NotifyAccess|GuessMainPID|DefaultDependencies|DefaultInstance"
    r"|\w+DirectoryMode|RuntimeDirectoryPreserve|RequiresMountsFor|BindReadOnlyPaths|TasksMax|ReloadPropagatedFrom"
    r"|\w+Accounting|(CPU|IO|BlockIO)(Weight|Shares)|CPUAffinity|Memory(Low|Min)|Slice|KeyringMode|ReadWrite\w+"
    r"|ProtectControlGroups|PrivateMounts"
)
_SANDBOX: Final = re.compile(
    r"NoNewPrivileges|Private(Devices|Tmp)|Device(Policy|Allow)|LockPersonality|SystemCallArchitectures"
    r"|Protect(System|Home|Clock|Hostname|Kernel(Tunables|Modules|Logs))|Restrict(Realtime|SUIDSGID|Namespaces)"
)
"""Matches systemd's sandboxing directives, which the lab ignores.

Most of them matter only if the service's files use a command or a path that the directive would block. ``_BLOCKED``
maps a pattern of directives to a pattern of such uses.
"""
_BLOCKED: Final = {
    # For a user other than root, most of these directives imply NoNewPrivileges, which breaks commands such as sudo.
    r"(?!PrivateTmp|Protect(System|Home)|Device).*": r"\b(sudo|su|doas|runuser|ping|arping|sysctl|modprobe)\s",
    r"PrivateTmp": r"/tmp\b",
    r"ProtectHome": r"/(home|root)\b|\b(ssh|scp|rsync)\s",
    r"ProtectSystem": r"\bconfig_dir\b|(>|\b(tee|cp|mv|ln|rm|touch|sed +-i)\s).*[$/]|data.?dir\w*\W+/(etc|usr)/",
}
_HIDES_DEVICES: Final = re.compile(r"PrivateDevices|Device(Policy|Allow)|ProtectClock")
_NEEDLESS_CAPABILITIES: Final = {"CAP_NET_BIND_SERVICE", "CAP_IPC_LOCK", "CAP_SYS_NICE", "CAP_SYS_RESOURCE"}


def note_units(stack: Stack) -> None:
    """Record which systemd units the lab supplies or lacks, and which directives the lab ignores."""
    live = stack.live_settings.text if stack.live_settings else ""
    for host in stack.hosts:
        _note_absent_services(stack, host)
        for service in services_at_boot(host):
            _note_supplied(stack, service)
            _note_directives(stack, service, live if service.program == "patroni" else "")


def _note_absent_services(stack: Stack, host: StackHost) -> None:
    services = configured_services(host)
    known = {"ssh", "sshd", *listed_units(host.text(STOPPED)), *(service.unit.name for service in services)}
    for name in sorted(enabled_units(host.files, host.text)):
        if real_name(name, host.files, host.text) not in known and not is_masked(name, host.files, host.text):
            stack.differ(
                host.name, f"{name}.service is enabled, but has no unit file", "the lab does not start it"
            )
    started = {service.program for service in services if not skip_reason(service)}
    for service in services:
        unit = service.unit
        if reason := skip_reason(service):
            # Without Patroni, PostgreSQL or the DCS on this host, the lab may test a different cluster from the
            # user's: the unit may be skipped only because a file was not copied. Such a difference is "decisive",
            # which means that it can change the results.
            is_lost = service.program in {*SERVERS, *STORES} - started
            stack.differ(host.name, reason, f"{unit.name}.service does not start", decisive=is_lost)
        for name in (
            required for required in unit.related("Requires") if is_masked(required, host.files, host.text)
        ):
            yours = f"{unit.name}.service requires {name}.service, which is masked"
            stack.differ(host.name, yours, "the lab starts it, but systemd would not")


def _note_supplied(stack: Stack, service: HostService) -> None:
    host, unit = service.host, service.unit
    is_supplied = unit.name in DEFAULT_UNITS or re.match(r"patroni@|postgresql-\d|repmgr|pgpool", unit.name)
    if is_supplied and not service.has_own_unit:
        lab = f"the lab supplies one with Restart={unit.get('Restart', 'no')}"
        stack.differ(host.name, f"there is no {unit.name}.service", lab, decisive=False)


def _note_directives(stack: Stack, service: HostService, live_settings: str) -> None:
    ignored = [key for key in service.unit.directives if not _HONOURED.fullmatch(key)]
    text = text_read_by(service) + live_settings if any(map(_SANDBOX.fullmatch, ignored)) else ""
    for key in ignored:
        for entry in service.unit.directives[key]:
            stack.differ(
                service.host.source(entry.path).file,
                key,
                "the lab's service manager ignores it",
                line=entry.line,
                decisive=_can_matter(service, key, text),
            )


def _can_matter(service: HostService, key: str, text: str) -> bool:
    """Return whether a directive can affect a failover. `text` is the content of all files that the service reads."""
    value = service.unit.get(key).lower()
    if key == "AmbientCapabilities":
        return not set(" ".join(service.unit.all(key)).upper().split()) <= _NEEDLESS_CAPABILITIES
    if re.fullmatch(r"Memory(Max|High|Limit)", key):
        return value != "infinity"
    if not _SANDBOX.fullmatch(key):
        return not _HARMLESS.fullmatch(key)
    if value in ("no", "false", "off", "0"):
        return False
    if not service.program or (key, value) == ("ProtectSystem", "strict"):
        return True
    if _HIDES_DEVICES.fullmatch(key) and _uses_watchdog(service, text):
        return True
    return any(re.fullmatch(keys, key) and re.search(use, text) for keys, use in _BLOCKED.items())


def _uses_watchdog(service: HostService, text: str) -> bool:
    if service.program != "patroni":
        return "/dev/watchdog" in text
    mode = local_config(service).watchdog_mode
    return mode == "required" or (mode == "automatic" and "/dev/watchdog" in service.host.files)
