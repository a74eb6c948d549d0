"""Records how the lab's services differ from the user's units. Source: systemd.exec(5)."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.deployment.formats.unit_values import unknown_values
from outlast._internal.deployment.formats.units import (
    CONDITIONS,
    STOPPED,
    Unit,
    enabled_units,
    is_masked,
    listed_units,
    load_unit,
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
from outlast._internal.deployment.stack.used_files import text_read_by, with_called_scripts
from outlast._internal.places.as_written.differences.lab_timers import timed_services
from outlast._internal.places.as_written.differences.service_commands import note_service_commands
from outlast._internal.places.as_written.differences.unit_limits import is_tight_limit
from outlast._internal.places.as_written.differences.unit_starts import note_unit_starts, unknown_requirements
from outlast._internal.places.as_written.production.backup_jobs import backup_jobs

_HONOURED: Final = re.compile(
    r"Exec(Start(Pre|Post)?|Stop(Post)?|Reload)|Type|User|Environment(File)?|WorkingDirectory|PIDFile|RemainAfterExit"
    r"|Restart(Sec|PreventExitStatus)?|SuccessExitStatus|StartLimit(Burst|Interval(Sec)?)|Kill(Mode|Signal)"
    r"|Timeout(Start|Stop)?Sec|After|Before|Wants|Requires|PartOf|PermissionsStartOnly|(Runtime|State|Logs)Directory"
    rf"|(Condition|Assert)({'|'.join(CONDITIONS)})|Description|Documentation|WantedBy|Alias"
)
_IMITATED: Final = re.compile(
    r"Protect(System|Home)|Private(Tmp|Network)|(ReadOnly|ReadWrite|Inaccessible)(Paths|Directories)|DeviceAllow"
    r"|ExecCondition|CacheDirectory"
)
"""Matches the directives that the lab obeys, but still lists, so that ``--accept`` keeps taking their names."""
_HARMLESS: Final = re.compile(
    r"(Supplementary)?Groups?|Also|Limit\w+|OOMScoreAdjust|Nice|(IO|CPU)Scheduling\w+|Standard(Input|Output|Error)"
    r"|Syslog\w+|Log(Level|Rate|Extra|Name)\w+|UMask|NotifyAccess|GuessMainPID|DefaultDependencies|DefaultInstance"
    r"|\w+DirectoryMode|RuntimeDirectoryPreserve|RequiresMountsFor|BindReadOnlyPaths|TasksMax|ReloadPropagatedFrom"
    r"|\w+Accounting|(CPU|IO|BlockIO)(Weight|Shares)|CPUAffinity|Memory(Low|Min)|Slice|KeyringMode"
    r"|ProtectControlGroups|PrivateMounts"
)
_IMPLY_NO_PRIVILEGES: Final = re.compile(
    r"PrivateDevices|LockPersonality|SystemCallArchitectures|Protect(Clock|Hostname|Kernel(Tunables|Modules|Logs))"
    r"|Restrict(Realtime|SUIDSGID|Namespaces)"
)
"""Matches the directives that imply NoNewPrivileges for a user other than root, in some versions of systemd."""
_NEEDS_PRIVILEGES: Final = re.compile(r"\b(sudo|su|doas|runuser|ping|arping|sysctl|modprobe)\s")
_GAINS_PRIVILEGES_UNSEEN: Final = re.compile(r"\b(doas|ping|arping)\s")
"""Matches the programs that fail under NoNewPrivileges, although they work in a lab."""
_OBEYED: Final = "the lab's service manager obeys it in place of systemd"
_IGNORED: Final = "the lab's service manager ignores it"
_PARTLY_HONOURED: Final = {
    "NoNewPrivileges": "the lab only refuses sudo and su",
    "PrivateDevices": "the lab applies this setting only to /dev/watchdog",
    "DevicePolicy": "the lab applies this setting only to /dev/watchdog",
}
_NEEDLESS_CAPABILITIES: Final = {"CAP_NET_BIND_SERVICE", "CAP_IPC_LOCK", "CAP_SYS_NICE", "CAP_SYS_RESOURCE"}
_NETWORK_CAPABILITIES: Final = {"CAP_NET_ADMIN", "CAP_NET_RAW"}
"""What a program needs to add a virtual address and to announce it."""
_USUAL_FAMILIES: Final = {"AF_UNIX", "AF_INET", "AF_INET6", "AF_NETLINK"}
_EXEMPT_COMMAND: Final = re.compile(r"(?m)^-?\+-?/.*")
"""Matches a command of a unit that runs outside the unit's sandbox."""
_CHANGES_ADDRESS: Final = re.compile(r"\b(ip|ifconfig)\s+\S")


def note_units(stack: Stack) -> None:
    """Record which systemd units the lab supplies or lacks, and which directives the lab ignores."""
    live = stack.live_settings.text if stack.live_settings else ""
    jobs = backup_jobs(stack)
    for host in stack.hosts:
        _note_absent_services(stack, host)
        note_unit_starts(stack, host)
        note_service_commands(stack, host)
        for service in services_at_boot(host):
            _note_supplied(stack, service)
            _note_unknown_values(stack, service)
            text = (
                ""
                if all(map(_HARMLESS.fullmatch, _other_directives(service.unit)))
                else _EXEMPT_COMMAND.sub("", text_read_by(service))
            )
            _note_directives(stack, service, text + live if service.program == "patroni" else text)
        for name in sorted(timed_services(host)):
            _note_timed_service(stack, host, name, is_backup=False)
        for job in jobs:
            if job.host == host.name and job.unit and not job.doubt:
                _note_timed_service(stack, host, job.unit, is_backup=True)


def _note_timed_service(stack: Stack, host: StackHost, name: str, *, is_backup: bool) -> None:
    if unit := load_unit(name, host.files, host.text, host.name):
        commands = unit.all(*(key for key in unit.directives if key.startswith("Exec")))
        text = with_called_scripts(host, "\n".join([*commands, ""]))
        _note_directives(stack, HostService(host, unit, "", [], ""), text, is_backup=is_backup)
        for required in unknown_requirements(host, unit) if is_backup else ():
            yours = f"{unit.name}.service requires {required}, which your files do not define"
            stack.differ(
                host.name, yours, "the lab starts the backup, but systemd does only if that unit exists"
            )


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
    if service.has_guessed_unit or (is_supplied and not service.has_own_unit):
        lab = f"the lab supplies one with Restart={unit.get('Restart', 'no')}"
        stack.differ(host.name, f"there is no {unit.name}.service", lab, decisive=False)


def _note_unknown_values(stack: Stack, service: HostService) -> None:
    for key, directive in unknown_values(service.unit):
        if file := service.host.origin_of(directive.path):
            yours = f"systemd may not accept this value of {key}"
            lab = "the lab may read it differently; check the unit with systemd-analyze verify"
            stack.differ(file, yours, lab, line=directive.line)


def _other_directives(unit: Unit) -> list[str]:
    """Return the keys that count as differences."""
    return [key for key, lines in unit.directives.items() if lines and not _HONOURED.fullmatch(key)]


def _note_directives(stack: Stack, service: HostService, text: str, *, is_backup: bool = False) -> None:
    for key in _other_directives(service.unit):
        # What a backup's service may hide leaves only the restore untested. ``production.job_units`` decides that.
        risk = "" if is_backup else _hidden_risk(service, key, text)
        if not is_backup and is_tight_limit(key, service.unit.get(key)):
            risk = risk or f"that {service.unit.name}.service fails at that limit"
        lab = _OBEYED if _IMITATED.fullmatch(key) else _PARTLY_HONOURED.get(key, _IGNORED)
        if risk:
            lab += f", and so cannot show {risk}"
        for entry in service.unit.directives[key]:
            stack.differ(service.host.source(entry.path).file, key, lab, line=entry.line, decisive=bool(risk))


def _hidden_risk(service: HostService, key: str, text: str) -> str:
    """Return the failure that the lab may hide by not obeying all of a directive, or "".

    Args:
        text: The content of all files that the service reads.
    """
    value, name = service.unit.get(key).lower(), f"{service.unit.name}.service"
    if key == "AmbientCapabilities":
        return "" if _grants_as_lab_does(service.unit) else f"what {name} does with those capabilities"
    if _has_no_effect(service, key, text):
        return ""
    if re.fullmatch(r"Memory(Max|High|Limit)", key):
        return "" if value == "infinity" else f"that {name} stalls or is killed at that limit"
    if key == "DevicePolicy":
        return f"that {name} cannot open /dev/null and the like" if value == "strict" else ""
    if key != "NoNewPrivileges" and not _IMPLY_NO_PRIVILEGES.fullmatch(key):
        return (
            ""
            if _HARMLESS.fullmatch(key) or _IMITATED.fullmatch(key)
            else f"a failure that it causes in {name}"
        )
    if value in ("no", "false", "off", "0"):
        return ""
    if key == "ProtectClock" and _uses_watchdog(service, text):
        return f"that it hides the watchdog from {name}"
    blocked = _GAINS_PRIVILEGES_UNSEEN if key == "NoNewPrivileges" else _NEEDS_PRIVILEGES
    call = blocked.search(text)
    return f"that it keeps {call[1]} from working in {name}" if call else ""


def _has_no_effect(service: HostService, key: str, text: str) -> bool:
    """Return whether systemd, too, would run the service as a lab does that ignores the directive."""
    unit = service.unit
    if key == "SendSIGKILL":
        return unit.get(key).lower() in ("yes", "true", "on", "1")
    if key == "RestrictAddressFamilies":
        # It implies NoNewPrivileges, and a program that announces an address needs AF_PACKET too.
        needs_more = service.program in ("keepalived", "vip-manager") or _NEEDS_PRIVILEGES.search(text)
        return not needs_more and _capabilities(unit, key) == _USUAL_FAMILIES
    if key == "OOMPolicy":
        return unit.get(key) == "continue"
    if key == "Conflicts":  # systemd ignores a unit's conflict with itself
        host, named = service.host, " ".join(unit.all(key)).split()
        others = {name for own in configured_services(host) for name in own.unit.names}
        others |= {*enabled_units(host.files, host.text), *DEFAULT_UNITS}
        is_of_services = len(named) == len(unit.related(key))
        return is_of_services and others.isdisjoint(set(unit.related(key)) - {unit.name, *unit.names})
    return key == "CapabilityBoundingSet" and _bound_takes_nothing(service, text)


def _capabilities(unit: Unit, key: str) -> set[str]:
    return set(" ".join(unit.all(key)).upper().split())


def _grants_as_lab_does(unit: Unit) -> bool:
    """Return whether the ambient capabilities do not matter, or let a service move an address as every lab does."""
    granted = _capabilities(unit, "AmbientCapabilities") - _NEEDLESS_CAPABILITIES - {"CAP_DAC_OVERRIDE"}
    return not granted or granted == _NETWORK_CAPABILITIES


def _bound_takes_nothing(service: HostService, text: str) -> bool:
    """Return whether a service neither has nor tries to gain a capability outside its bounding set."""
    unit = service.unit
    bound = _capabilities(unit, "CapabilityBoundingSet")
    if unit.get("User", "root") in ("root", "0") or any(name.startswith("~") for name in bound):
        return False
    if service.program in ("keepalived", "vip-manager") and not bound >= _NETWORK_CAPABILITIES:
        return False  # the program's file may carry those capabilities
    calls = set(_NEEDS_PRIVILEGES.findall(text)) | set(_CHANGES_ADDRESS.findall(text))
    if bound >= _NETWORK_CAPABILITIES:
        calls -= {"ping", "arping", "ip", "ifconfig"}
    return not calls and _capabilities(unit, "AmbientCapabilities") <= bound


def _uses_watchdog(service: HostService, text: str) -> bool:
    if service.program != "patroni":
        return "/dev/watchdog" in text
    mode = local_config(service).watchdog_mode
    return mode == "required" or (mode == "automatic" and "/dev/watchdog" in service.host.files)
