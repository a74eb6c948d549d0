"""Finds the programs and directories that a playbook's services need, and that none of its tasks provides.

A lab puts each program wherever the files name it, and creates each directory that they name.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final

from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.services import HostService, services_at_boot, with_units
from outlast._internal.deployment.stack.used_files import text_read_by
from outlast._internal.places.ansible.guest.journal import UNKNOWN, PlaybookEvent
from outlast._internal.places.ansible.hosts import RenderedHosts
from outlast._internal.places.ansible.messages import difference_at
from outlast._internal.places.ansible.packages import runs_pip
from outlast._internal.places.ansible.sealed_run import PlaybookRun
from outlast._internal.places.ansible.units import package_changes
from outlast._internal.places.as_written.production.directories import supplied_directories

_PACKAGE_OF: Final = {
    "patroni": r"patroni(-\w+)?",
    "patronictl": r"patroni(-\w+)?",
    "etcd": r"etcd(-server)?",
    "etcdctl": r"etcd(-client)?",
    "consul": r"consul",
    "haproxy": r"haproxy",
    "keepalived": r"keepalived",
    "pgbouncer": r"pgbouncer",
    "pgpool": r"pgpool(2|-II.*)",
    "pgbackrest": r"pgbackrest",
    "vip-manager": r"vip-manager2?",
}
_IN_SBIN_ON_DEBIAN: Final = ("haproxy", "keepalived", "pgbouncer", "pgpool")
_IN_SBIN_ON_RED_HAT: Final = ("haproxy", "keepalived")
_CALL: Final = re.compile(rf"(?<![\w./:@-])(/(?:[\w.-]+/)*s?bin)/({'|'.join(_PACKAGE_OF)})(?![\w./-])")


def absent_paths(run: PlaybookRun, hosts: RenderedHosts) -> list[LabDifference]:
    """Return a decisive difference for each such path."""
    stack = with_units(hosts.stack)
    complete = {host.name: host for host in stack.hosts}
    found: list[LabDifference] = []
    for name, rendered in hosts.by_inventory_name.items():
        host = complete[rendered.name]
        events = [event for event in run.events if event.host == name]
        for service in services_at_boot(host):
            found += _misplaced_programs(service, events, is_debian=run.distribution == "Debian")
        for directory in supplied_directories(stack, host):
            is_known = directory.stops_start and UNKNOWN not in directory.path
            if is_known and not _may_be_made_by_task(directory.path, events):
                yours = f"no task creates {directory.path}"
                lab = "the lab creates it, but a service cannot start without it"
                found.append(difference_at(stack.origin, yours, lab))
    return list(dict.fromkeys(found))


def _misplaced_programs(
    service: HostService, events: Sequence[PlaybookEvent], *, is_debian: bool
) -> Iterator[LabDifference]:
    """Yield a difference for each program that a service calls in another directory than a task installs it in."""
    host = service.host
    written = "\n".join(file.text for file in host.files.values() if file.origin)
    for directory, program in _CALL.findall(text_read_by(service)):
        path = f"{directory}/{program}"
        places = _installed_places(program, events, is_debian=is_debian)
        is_there = re.sub(r"^(?=/s?bin$)", "/usr", directory) in places or path in host.files
        if places and path in written and not is_there and not _is_filled_by_task(directory, program, events):
            actual, task = next(iter(places.items()))
            yours = f"this task installs {actual}/{program}, but your files call {path}"
            yield difference_at(task, yours, "the lab has it there too; correct the path")


def _installed_places(program: str, events: Sequence[PlaybookEvent], *, is_debian: bool) -> dict[str, str]:
    """Return each directory in which a package or pip puts a program, with its task."""
    in_sbin = _IN_SBIN_ON_DEBIAN if is_debian else _IN_SBIN_ON_RED_HAT
    places = {}
    for event in events:
        packages = [package for package, is_installed in package_changes(event) if is_installed]
        if any(re.fullmatch(_PACKAGE_OF[program], package) for package in packages):
            places["/usr/sbin" if program in in_sbin else "/usr/bin"] = event.task
        installs_patroni = event.kind in ("module", "command") and runs_pip(event) and "patroni" in event.text
        if installs_patroni and program.startswith("patroni"):
            if re.search(r"v(irtual)?env|--(user|prefix|target)|/bin/pip", event.text):
                return {}
            places["/usr/local/bin"] = event.task
    return places


def _is_filled_by_task(directory: str, program: str, events: Sequence[PlaybookEvent]) -> bool:
    """Return whether a task may link, copy or unpack a program into a directory."""
    placing = (event for event in events if event.kind in ("command", "module", "linked", "merged"))
    texts = (f"{event.path} {event.text}" for event in placing)
    stem = program.removesuffix("ctl")  # an archive of etcd also holds etcdctl
    return any(directory in text and (stem in text or "*" in text or UNKNOWN in text) for text in texts)


def _may_be_made_by_task(directory: str, events: Sequence[PlaybookEvent]) -> bool:
    """Return whether a task that was not run names a directory."""
    unrun = (event for event in events if event.kind in ("module", "command"))
    return any(directory in f"{event.path} {event.text}" for event in unrun)
