"""Turns a playbook into a directory of hosts."""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import LabDifference, described
from outlast._internal.base.private_files import write_private
from outlast._internal.base.wording import joined
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.loose.saving import save
from outlast._internal.deployment.services import SERVERS, running, with_units
from outlast._internal.deployment.templates import TEMPLATES_FILE
from outlast._internal.lab.hosts.state import cache_folder
from outlast._internal.places.ansible.doubts import Doubts
from outlast._internal.places.ansible.hosts import RenderedHosts
from outlast._internal.places.ansible.installation import find_ansible
from outlast._internal.places.ansible.messages import first_error, place_of_error
from outlast._internal.places.ansible.playbook import Playbook
from outlast._internal.places.ansible.sealed_run import COLLECT_HINT, PlaybookRun, run_playbook


@dataclass(frozen=True, slots=True)
class RenderedPlaybook:
    """The hosts that a playbook would configure.

    Attributes:
        templates: The template or the task that wrote each file, by the file's path in a directory of hosts.
    """

    stack: Stack
    templates: dict[str, str]

    def save(self, directory: str) -> None:
        """Save the hosts in a new directory. Raises ConfigError."""
        save(self.stack, directory)
        write_private(Path(directory, TEMPLATES_FILE), json.dumps(self.templates, indent=1))
        for host in self.stack.hosts:
            for path in host.empty_directories:
                place = Path(directory, host.name + os.path.normpath(f"/{path.lstrip('/')}"))
                if not any(parent.is_file() for parent in (place, *place.parents)):
                    place.mkdir(parents=True, exist_ok=True)

    def cache(self) -> str:
        """Save the hosts in the cache, and return their directory. The same files always get the same directory."""
        parent = cache_folder() / "rendered"
        parent.mkdir(mode=0o700, exist_ok=True)
        name = Path(self.stack.origin).stem
        with TemporaryDirectory(dir=parent) as scratch:
            fresh = Path(scratch, "fresh")
            fresh.mkdir(mode=0o700)
            self.save(str(fresh / name))
            kept = parent / _digest(fresh)
            if kept.exists() and _digest(kept) != kept.name:  # it has been edited, perhaps by a patch
                kept.rename(Path(scratch, "edited"))
            try:
                fresh.rename(kept)
            except OSError:
                if not kept.is_dir():
                    raise
        return str(kept / name)


def render(playbook: Playbook, progress: Callable[[str], None]) -> RenderedPlaybook:
    """Let the user's Ansible render a playbook. Raises ConfigError or UnavailableError."""
    ansible = find_ansible()
    progress(f"rendering {playbook.file} with ansible-core {ansible.version}; it reaches no host")
    run = run_playbook(playbook, ansible)
    _require_end(run, playbook)
    hosts = RenderedHosts(run, playbook.file, playbook.inventories[0])
    doubts = Doubts(run, hosts)
    doubts.require_values()
    hosts.stack.differences += [*doubts.differences(), *_guesses(run, playbook)]
    _require_server(hosts.stack, run)
    return RenderedPlaybook(hosts.stack, _templates(run, hosts))


def _require_end(run: PlaybookRun, playbook: Playbook) -> None:
    """Raise ConfigError if Ansible gave up, because the files of the remaining tasks are then missing."""
    if run.status == 0:
        return
    stop = next(reversed(run.of_kind("stopped")), None)
    is_error_logged = re.search(r"(?m)^(\[ERROR\]|ERROR!)", run.log)
    if stop and not is_error_logged:
        reason, place = first_error(stop.text), stop.task
    else:
        last_line = run.log.strip().rpartition("\n")[2]
        reason, place = first_error(run.log if is_error_logged else last_line), place_of_error(run.log)
    hint = "pass the values that it lacks with -e NAME=VALUE"
    if re.search(r"role .* not found|collection|No (filter|test) named", reason):
        hint = (
            "install the project's roles and collections, as in: ansible-galaxy install -r requirements.yml"
        )
    elif "inventory" in reason:
        hint = "a dynamic inventory has no network here, so save it with: ansible-inventory -i INVENTORY --list --yaml"
    raise ConfigError(
        f"Ansible stopped: {reason}", file=place or playbook.file, hint=f"{hint}\n{COLLECT_HINT}"
    )


def _require_server(stack: Stack, run: PlaybookRun) -> None:
    if running(with_units(stack), *SERVERS):
        return
    if not run.files:
        reason = "its tasks write no file on any host of this inventory"
    else:
        reason = "its tasks configure and start neither Patroni, pg_autoctl nor PostgreSQL"
    hint = "check that the inventory has the groups of its plays; for another system than Debian 12, add a variable "
    hint += "such as -e ansible_distribution=Rocky"
    raise ConfigError(
        reason, file=stack.origin, hint="\n".join([*described(stack.differences)[:3], hint, COLLECT_HINT])
    )


def _guesses(run: PlaybookRun, playbook: Playbook) -> Iterator[LabDifference]:
    yield LabDifference(
        file=playbook.file,
        yours="Ansible gathered no facts",
        lab="each host is a new Debian 12 with 4 GiB and the address in the inventory, unless a variable states a fact",
        decisive=False,
    )
    if run.made_up:
        yours = f"Ansible has no value for {joined(sorted(run.made_up))}"
        yield LabDifference(
            file=playbook.file, yours=yours, lab="the lab makes up each secret", decisive=False
        )
    for path in sorted({event.path for event in run.of_kind("vault")}):
        yield LabDifference(
            file=os.path.relpath(path),
            yours="this file is encrypted, and may set more than secrets",
            lab="the lab uses none of its variables",
        )


def _templates(run: PlaybookRun, hosts: RenderedHosts) -> dict[str, str]:
    templates: dict[str, str] = {}
    for event in run.of_kind("wrote", "edited"):
        if host := hosts.by_inventory_name.get(event.host):
            if event.kind == "wrote":
                templates[host.name + event.path] = event.text or event.task
            else:
                templates.setdefault(host.name + event.path, event.task)
    return templates


def _digest(directory: Path) -> str:
    digest = hashlib.sha256()
    for path in sorted(directory.rglob("*")):
        digest.update(repr((str(path.relative_to(directory)), path.is_file() and path.read_bytes())).encode())
    return digest.hexdigest()[:8]
