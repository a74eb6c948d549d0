"""Finds what a service's own user may not do on any real host, although every user of a lab may."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.commands import code_of, invocations
from outlast._internal.deployment.formats.unit_sandbox import own_directories
from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.deployment.services import HostService
from outlast._internal.deployment.stack.named_directories import directories_created
from outlast._internal.deployment.stack.used_files import text_read_by
from outlast._internal.places.as_written.production.directories import without_var_run

_WRITTEN_FILE: Final = re.compile(
    r"""(?m)^[ \t]*\w*(?:pid_?file|log_?file|pgpass)\w*[ \t]*[=: ][ \t]*['"]?(/[\w./-]+)"""
)
_FILLED_DIRECTORY: Final = re.compile(
    r"""(?m)^[ \t]*(?:\w*socket_dir(?:ector(?:y|ies))?|logdir|log_directory|dir)[ \t]*[=:][ \t]*['"]?(/[\w./, -]+)"""
)
_OF_ROOT: Final = ("/run", "/var/log", "/var/lib", "/etc", "/root", "/opt", "/srv")
_DIRECTORY_RULE: Final = re.compile(r"(?m)^[dD][ \t]+(/\S+)[ \t]+(-|\d*[0145])[ \t]+(\S+)[ \t]+(\S+)")
"""Matches a line of tmpfiles.d that creates a directory to which not everyone may write."""
_PORT: Final = re.compile(r"(?m)^[ \t]*(?:bind[ \t]+\S*:|(?:listen_)?port[ \t]*=[ \t]*)(\d{1,4})\b")
_FIRST_FREE_PORT: Final = 1024
_SIGNALS: Final = ("kill", "killall", "pkill")
_ROOTS_PROGRAM: Final = re.compile(r"\b(haproxy|keepalived|vip-manager)\b")


def note_service_rights(stack: Stack, service: HostService) -> None:
    """Record each such thing that a service's files ask for."""
    host, unit = service.host, service.unit
    file, user = host.origin_of(service.config) or host.name, unit.get("User", "root")
    for path in _early_output_files(service):
        yours = f"systemd opens {path} before {unit.name}.service has created its directory"
        stack.differ(file, yours, "the lab sends the output elsewhere; create the directory with tmpfiles.d")
    if user in ("root", "0"):
        return
    actions = {
        f"give {user} the directory, with RuntimeDirectory or in tmpfiles.d": _closed_files(service),
        "use a port above 1023": _low_ports(service),
        "use sudo": _signals(service),
    }
    for remedy, own in actions.items():
        for action in own:
            yours = f"{unit.name}.service {action} as {user}, but that needs root"
            stack.differ(file, yours, f"the lab allows it; {remedy}")


def _early_output_files(service: HostService) -> Iterator[str]:
    host, unit = service.host, service.unit
    created = [*own_directories(unit), *directories_created("\n".join(unit.all("ExecStartPre")))]
    for key in ("StandardOutput", "StandardError"):
        path = unit.get(key).partition(":")[2]
        directory = posixpath.dirname(path)
        is_given = directory in host.empty_directories or host.matching(f"{directory}/*")
        if directory in created and not is_given and directory not in _tmpfiles(host):
            yield path


def _tmpfiles(host: StackHost) -> str:
    return "\n".join(code_of(host.text(path)) for path in host.matching("*/tmpfiles.d/*.conf"))


def _closed_files(service: HostService) -> Iterator[str]:
    host = service.host
    closed = {*_OF_ROOT, *_directories_of_others(service)}
    closed -= set(own_directories(service.unit))
    preparation = "\n".join([*service.unit.all("ExecStartPre"), _tmpfiles(host)])
    for path in _WRITTEN_FILE.findall(code_of(host.text(service.config))):
        is_prepared = path in preparation or (
            path in host.files and not without_var_run(path).startswith("/run/")
        )
        if posixpath.dirname(without_var_run(path)) in closed and not is_prepared:
            yield f"creates {path}"
    for listed in _FILLED_DIRECTORY.findall(code_of(host.text(service.config))):
        for path in (stated.strip().rstrip("/") for stated in listed.split(",")):
            if without_var_run(path) in closed:
                yield f"creates files in {path}"


def _directories_of_others(service: HostService) -> Iterator[str]:
    """Yield the directories that tmpfiles.d gives to neither a service's user nor one of its groups."""
    unit = service.unit
    user = unit.get("User")
    groups = {user, *" ".join(unit.all("Group", "SupplementaryGroups")).split()}
    for path, mode, owner, group in _DIRECTORY_RULE.findall(_tmpfiles(service.host)):
        is_shared = group in groups and mode[-2:-1] in ("3", "7")
        if owner != user and not owner.isdigit() and not is_shared:
            yield without_var_run(path)


def _low_ports(service: HostService) -> Iterator[str]:
    host = service.host
    has_capability = "CAP_NET_BIND_SERVICE" in " ".join(service.unit.all("AmbientCapabilities")).upper()
    setting = host.kernel_settings().get("net.ipv4.ip_unprivileged_port_start")
    first = setting.number(_FIRST_FREE_PORT) if setting else _FIRST_FREE_PORT
    for port in _PORT.findall(code_of(host.text(service.config))):
        if 0 < int(port) < first and not has_capability:
            yield f"listens on port {port}"


def _signals(service: HostService) -> Iterator[str]:
    if not any(b"kill" in file.content for file in service.host.files.values() if file.origin):
        return
    for line in text_read_by(service).split("\n"):
        program = _ROOTS_PROGRAM.search(line)
        if not program or program[1] == service.program or re.search(r"\s-0\s", line):
            continue
        if any(
            posixpath.basename(call.program) in _SIGNALS and not call.sudo_user for call in invocations(line)
        ):
            yield f"signals {program[1]}"
