"""Finds the files that a playbook leaves to root, although another user must read or run them.

All users of a lab's host share one ID, so the lab can use any file.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.collect.backup_jobs import takes_backup
from outlast._internal.deployment.commands import code_of, is_run_directly
from outlast._internal.deployment.hosts import StackHost
from outlast._internal.deployment.services import services_of, with_units
from outlast._internal.deployment.stack.used_files import with_called_scripts
from outlast._internal.deployment.timers import timers_of
from outlast._internal.places.ansible.guest.journal import HOSTS, PlaybookEvent
from outlast._internal.places.ansible.hosts import RenderedHosts
from outlast._internal.places.ansible.leftovers import last_tasks
from outlast._internal.places.ansible.messages import difference_at
from outlast._internal.places.ansible.sealed_run import PlaybookRun
from outlast._internal.places.as_written.production.cron_jobs import cron_jobs

_OWNED_BY_PACKAGE: Final = re.compile(
    r".*/(postgresql|pg_hba|pg_ident|pgbackrest)\.conf|/etc/(pgbouncer|pgpool-II)/[^/]+\.(ini|conf|txt)"
    r"|/etc/consul\.d/consul\.hcl"
)
"""Matches the files that a package gives to a service's user. A task that replaces one keeps that owner."""
_GRANTS: Final = re.compile(r"\b(chown|chgrp|chmod|setfacl)\b")
_READ: Final = 0o4
_RUN: Final = 0o5


class _Need(NamedTuple):
    user: str
    path: str
    bits: int


def forbidden_files(run: PlaybookRun, hosts: RenderedHosts) -> list[LabDifference]:
    """Return a decisive difference for each task whose file a service or a backup job may not use."""
    tasks, found = last_tasks(run), []
    complete = {host.name: host for host in with_units(hosts.stack).hosts}
    for name, host in hosts.by_inventory_name.items():
        for user, path, bits in _needs(complete[host.name], is_debian=run.distribution == "Debian"):
            is_checked = user != "root" and (name, path) in tasks and (name, path) in run.modes
            if is_checked and not _may_be_allowed(run, name, host, path, bits):
                verb, mode = "run" if bits == _RUN else "read", run.modes[name, path]
                yours = f"{path} belongs to root and has the mode {mode:04o}, so {user} may not {verb} it"
                lab = f"the lab lets every user {verb} it; give this task 'owner: {user}'"
                if (difference := difference_at(tasks[name, path], yours, lab)) not in found:
                    found.append(difference)
    return found


def _needs(host: StackHost, *, is_debian: bool) -> Iterator[_Need]:
    for service in services_of(host):
        if service.program:
            user, configs = service.unit.get("User", "root"), (service.config, *service.more_configs)
            read_by_systemd = [path.lstrip("-") for path in service.unit.all("EnvironmentFile")]
            yield from (_Need(user, path, _READ) for path in configs if path not in read_by_systemd)
            yield from _scripts(host, user, "\n".join(code_of(host.text(path)) for path in configs))
            yield from _scripts(host, user, "\n".join(service.unit.all("ExecStart")))
    jobs = [(job.user, job.text) for job in cron_jobs(host, is_debian=is_debian)]
    for unit in filter(None, (timer.service for timer in timers_of(host))):
        jobs.append((unit.get("User", "root"), "\n".join(unit.all("ExecStart"))))
    for user, command in jobs:
        if takes_backup(with_called_scripts(host, command)):
            yield from _scripts(host, user, command)
    if not any(service.program == "patroni" for service in services_of(host)):  # Patroni writes its own
        for path in host.files:
            if re.fullmatch(r"/var/lib/(postgresql|pgsql)/\.(pg|pcp)pass", path):
                yield _Need("postgres", path, _READ)


def _scripts(host: StackHost, user: str, commands: str) -> Iterator[_Need]:
    """Yield the scripts that some commands run without sudo."""
    own = re.sub(r"(?m)\bsudo\b.*|^[-@:]*[+!].*", "", commands)
    for path in dict.fromkeys(re.findall(r"/[\w./@+-]+", own)):
        if host.text(path).startswith("#!"):
            yield _Need(user, path, _RUN if is_run_directly(path, own) else _READ)


def _has_other_origin(event: PlaybookEvent) -> bool:
    """Return whether a file is a link, or a clone's copy. Its owner was then set at another path."""
    return event.kind == "linked" or (event.kind == "wrote" and event.text.startswith(f"{HOSTS}/"))


def _may_be_allowed(run: PlaybookRun, name: str, host: StackHost, path: str, bits: int) -> bool:
    """Return False only if it is certain that no user but root has those permissions."""
    mode = run.modes[name, path]
    events = [event for event in run.events if event.host == name]
    given = {event.text for event in events if event.kind == "given" and event.path == path}
    if mode & bits == bits or "owner" in given or ("group" in given and mode >> 3 & bits == bits):
        return True
    if bits == _RUN and not mode & 0o111:  # another difference says that nobody can run it
        return True
    if _OWNED_BY_PACKAGE.fullmatch(path) or any(
        own.path == path and _has_other_origin(own) for own in events
    ):
        return True
    skipped = [event for event in events if event.kind in ("command", "module")]
    texts = [f"{event.path} {event.text}" for event in skipped if event.names[:1] == ("acl",)]
    texts += [f"{event.path} {event.text}" for event in skipped if _GRANTS.search(event.text)]
    texts += filter(_GRANTS.search, map(host.text, host.matching("*/systemd/system/*")))
    directory, file = posixpath.split(path)
    places = [file, directory, posixpath.dirname(directory)]
    return any(re.search(rf"{re.escape(place)}/?\*?(?![\w./-])", text) for place in places for text in texts)
