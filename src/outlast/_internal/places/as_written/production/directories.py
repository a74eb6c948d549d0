"""Finds the directories that a host's files name and do not contain. The lab creates them, and lists each.

A copy of a host rarely has its empty directories, so this fills a real gap. But the guess is in the cluster's favour,
so a run cannot pass if a command uses such a directory. Nor can it if the user has given whole hosts, and a service
needs the directory to start or writes to it.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Final

from outlast._internal.base.documents import Documented
from outlast._internal.base.lab_differences import IF_USED, LabDifference
from outlast._internal.base.wording import joined
from outlast._internal.deployment.formats.unit_sandbox import PathAccess, own_directories
from outlast._internal.deployment.formats.user_rights import USER_RIGHTS, access_of
from outlast._internal.deployment.hosts import (
    COLLECTED_PRESET,
    CONTAINER_STARTS,
    FIRST_BOOT,
    Stack,
    StackHost,
)
from outlast._internal.deployment.red_hat import red_hat_hosts
from outlast._internal.deployment.services import services_at_boot, services_of
from outlast._internal.deployment.stack.facts import host_facts, included_directories, postgres_home
from outlast._internal.deployment.stack.named_directories import (
    DirectoryMention,
    directories_created,
    directories_named,
    is_at_or_above,
)
from outlast._internal.deployment.stack.used_files import with_called_scripts
from outlast._internal.deployment.templates import TEMPLATES_FILE
from outlast._internal.deployment.timers import timers_of
from outlast._internal.places.as_written.production.archive import archive_directories, shared_directories
from outlast._internal.places.as_written.production.backup_jobs import job_units
from outlast._internal.places.as_written.production.observed import lacks_directory, observed_directories
from outlast._internal.places.as_written.production.start_directories import (
    may_be_packaged,
    start_directories,
)

_PACKAGED: Final = re.compile(
    r"/(dev|proc|sys|usr|s?bin|lib|lib64)(/.*)?|/(etc|home|mnt|opt|root|run|srv|tmp|var)?"
    r"|/var/(backups|cache|lib|lock|log|run|spool|tmp)|/run/lock"
    r"|/(etc|run|var/run|var/lib|var/log)/(postgresql|haproxy)|/etc/(pgbouncer|etcd)|/var/lib/etcd"
    r"|/(etc|var/lib|var/log|var/spool)/pgbackrest"
)
"""Matches the directories that come with Linux, or with the package of the program that uses them."""
_OF_A_PACKAGE_AT_BOOT: Final = re.compile(r"/run/(postgresql|haproxy|lock)")
_OF_RED_HAT_AT_BOOT: Final = re.compile(r"/run/(pgbouncer|pgpool|repmgr)")
_CREATED: Final = "the lab creates the directory"
_PEER_FILES_SHOWN: Final = 3


@dataclass(frozen=True, slots=True)
class SuppliedDirectory(Documented):
    """A directory that one of the user's files names, and that nothing shows to exist.

    Attributes:
        file: The first file that names it, on this machine.
        commands_in: The paths of the host's files whose commands name it. It is empty if a service's settings do.
        on_peer: What another host has in the directory, as a clause, or "" if none has a file there.
        is_expected: Whether the user's files should show it to exist, even if only a service needs it.
        stops_start: Whether it is expected, and systemd or HAProxy would not start a service without it.
    """

    path: str
    file: str
    line: int
    commands_in: tuple[str, ...]
    on_peer: str = ""
    is_expected: bool = False
    stops_start: bool = False

    @property
    def is_watched(self) -> bool:
        """Whether a run that uses the directory cannot pass."""
        return self.is_expected or bool(self.commands_in)

    def as_supplied(self) -> LabDifference:
        """Return the difference that is known before any run."""
        if not self.is_watched:
            return self._difference(_CREATED, is_used=False)
        return self._difference(f"{_CREATED}{IF_USED}; {self._remedy}", is_used=False)

    def as_gone_after_boot(self) -> LabDifference:
        """Return the difference for a directory that a service needs, and that a real host loses at each boot."""
        yours = f"a reboot empties /run, and nothing creates {self.path} again"
        lab = f"{_CREATED}; add RuntimeDirectory to the unit, or a file in HOST/etc/tmpfiles.d"
        return LabDifference(file=self.file, line=self.line or None, yours=yours, lab=lab)

    def as_needed_to_start(self) -> LabDifference:
        """Return the difference for a directory of which ``stops_start`` holds."""
        return self._difference(
            f"{_CREATED}, without which a service cannot start; {self._remedy}", is_used=True
        )

    def as_used(self) -> LabDifference:
        """Return the difference for a run that used the directory."""
        user = "a command" if self.commands_in else "a service"
        return self._difference(f"the lab created it, and {user} used it; {self._remedy}", is_used=True)

    @property
    def _remedy(self) -> str:
        if self.on_peer:
            return f"{self.on_peer}; if this host has the directory too, add it with its files"
        return f"if your hosts have it, add the empty directory HOST{self.path}"

    def _difference(self, lab: str, *, is_used: bool) -> LabDifference:
        yours = f"your files lack {self.path}"
        return LabDifference(
            file=self.file, line=self.line or None, yours=yours, lab=lab, decisive=is_used, is_guess=is_used
        )


def directories_to_create(stack: Stack, host: StackHost) -> list[str]:
    """Return the user's empty directories, and those that the host's files need."""
    needed = [mention.directory for mention in _mentions(stack, host)]
    needed += [*observed_directories(stack, host), *_made_at_boot(host)]
    return [*sorted(host.empty_directories), *needed, *included_directories(host)]


def _made_at_boot(host: StackHost) -> list[str]:
    rules = "\n".join(map(host.text, host.matching("*/tmpfiles.d/*.conf")))
    return re.findall(r"(?m)^[dD]\s+(/[^\s%]+)(?!\S)", rules)


def is_made_at_boot(host: StackHost, directory: str) -> bool:
    """Return whether a package or a file of tmpfiles.d creates a directory below /run."""
    made = map(without_var_run, _made_at_boot(host))
    return bool(_PACKAGED.fullmatch(directory)) or any(is_at_or_above(directory, path) for path in made)


def needs_root(stack: Stack, host: StackHost, user: str, path: str) -> bool:
    """Return whether a user would have to create a path, or a directory above it, where only root may."""
    existing = [
        *host.files,
        *directories_to_create(stack, host),
        *shared_directories(stack),
        postgres_home(host),
    ]
    existing += [*directories_created(host.text(FIRST_BOOT)), host_facts(host)["data"]]
    for unit in (service.unit for service in services_of(host)):
        existing += [*own_directories(unit), *directories_created("\n".join(unit.all("ExecStartPre")))]
    existing = list(map(without_var_run, existing))
    access = access_of(user, host.text(USER_RIGHTS))
    wanted = PurePosixPath(without_var_run(path))
    for step in map(str, (wanted, *wanted.parents)):
        if step in access:
            return access[step] is not PathAccess.WRITABLE
        if _PACKAGED.fullmatch(step) or any(is_at_or_above(step, other) for other in existing):
            break
    return False


def closed_path(host: StackHost, what: str, path: str) -> str:
    """Return the clause for a path of which ``needs_root`` holds."""
    remedy = f"if your hosts give it to postgres, add HOST{path}"
    if without_var_run(path).startswith("/run/"):
        remedy = "a reboot empties /run, so create it with a file in HOST/etc/tmpfiles.d"
    return f"{what} is {path}, and nothing shows that postgres may write there on {host.name}; {remedy}"


def without_var_run(path: str) -> str:
    """Return a path below /run in place of one below the links /var/run and /var/lock."""
    return re.sub(r"^/var(?:/run|(/lock))(?=/|$)", r"/run\1", path)


def supplied_directories(stack: Stack, host: StackHost) -> list[SuppliedDirectory]:
    """Return the directories that the lab creates on a guess."""
    for_start = {
        path: DirectoryMention(path, service.unit.paths[-1], line=0, is_in_command=False)
        for service in services_at_boot(host)
        for path in start_directories(service)
    }
    mentions = [*_mentions(stack, host), *for_start.values()]
    mentions = [mention for mention in mentions if host.origin_of(mention.source)]
    supplied = []
    for path in _unconfirmed(stack, host, mentions):
        first = next(mention for mention in mentions if mention.directory == path)
        is_expected = _is_expected(stack, host, path)
        supplied.append(
            SuppliedDirectory(
                path=path,
                file=host.origin_of(first.source),
                line=first.line,
                commands_in=_files_with_commands(path, mentions),
                on_peer=_content_on_peer(stack, path),
                is_expected=is_expected,
                stops_start=is_expected and path in for_start,
            )
        )
    return supplied


def _is_expected(stack: Stack, host: StackHost, directory: str) -> bool:
    """Return whether a directory of hosts or a playbook should have a directory, because nothing else creates it.

    The services of a collected host were seen to run, and a container's image has directories of its own.
    """
    if not stack.is_by_host or COLLECTED_PRESET in host.files or host.matching(CONTAINER_STARTS):
        return False
    if may_be_packaged(directory, is_red_hat=host.name in red_hat_hosts(stack.hosts)):
        return False
    return not _is_made_by_unit(host, directory)


def _unconfirmed(stack: Stack, host: StackHost, mentions: Sequence[DirectoryMention]) -> Iterator[str]:
    """Yield each mentioned directory once, unless something shows that it exists."""
    candidates = dict.fromkeys(each.directory for each in mentions if not _PACKAGED.fullmatch(each.directory))
    if not candidates:
        return
    data = host_facts(host)["data"].rstrip("/") or "/nonexistent"
    filled_by_programs = [data, *archive_directories(stack)]
    existing = [*host.files, *host.empty_directories, postgres_home(host), *filled_by_programs]
    existing += [*directories_created(host.text(FIRST_BOOT)), *shared_directories(stack)]
    existing += [*observed_directories(stack, host), *_made_at_boot(host)]
    for service in services_at_boot(host):
        existing += own_directories(service.unit)
    for timer in timers_of(host):
        existing += own_directories(timer.service) if timer.service else ()
    for path in candidates:
        exists = any(is_at_or_above(path, other) for other in existing)
        is_made_by_program = any(is_at_or_above(top, path) for top in filled_by_programs)
        if not (exists or is_made_by_program):
            yield path


def _files_with_commands(path: str, mentions: Sequence[DirectoryMention]) -> tuple[str, ...]:
    """Return the files whose commands name a directory, or () if a service's settings do."""
    for mention in mentions:
        if not mention.is_in_command and is_at_or_above(path, mention.directory):
            return ()
    return tuple(dict.fromkeys(mention.source for mention in mentions if mention.directory == path))


def _content_on_peer(stack: Stack, path: str) -> str:
    """Return a clause that names the user's files in a directory on the first host that has any, or ""."""
    for peer in stack.hosts:
        inside = [file for file in sorted(peer.files) if file.startswith(f"{path}/") and peer.origin_of(file)]
        names = [file.removeprefix(f"{path}/") for file in inside if not file.endswith((".keep", ".gitkeep"))]
        if len(names) > _PEER_FILES_SHOWN:
            names[_PEER_FILES_SHOWN:] = [f"{len(names) - _PEER_FILES_SHOWN} more"]
        if names:
            return f"{peer.name} has {joined(names)} there"
    return ""


def note_directories(stack: Stack) -> None:
    """Record each directory that the lab creates on a guess."""
    differences = []
    for host in stack.hosts:
        for directory in supplied_directories(stack, host):
            differences.append(_difference_before_run(stack, host, directory))
        differences += _given_but_gone_after_boot(stack, host)
    stack.differences += dict.fromkeys(differences)


def _difference_before_run(stack: Stack, host: StackHost, directory: SuppliedDirectory) -> LabDifference:
    if stack.is_by_host and not directory.commands_in and _is_gone_after_boot(stack, host, directory.path):
        return directory.as_gone_after_boot()
    is_playbook = Path(stack.origin, TEMPLATES_FILE).exists()  # its tasks were searched when it was rendered
    if directory.stops_start and not is_playbook:
        return directory.as_needed_to_start()
    return directory.as_supplied()


def _given_but_gone_after_boot(stack: Stack, host: StackHost) -> Iterator[LabDifference]:
    """Yield a difference for each of the user's own directories below /run that a file names, but no boot creates."""
    for path in sorted(host.empty_directories) if stack.is_by_host else ():
        plain = without_var_run(path)
        if not _is_gone_after_boot(stack, host, path) or is_made_at_boot(host, plain):
            continue
        for source, file in host.files.items():
            if file.origin and source != FIRST_BOOT and re.search(rf"{re.escape(plain)}\b", file.text):
                yield SuppliedDirectory(path, file.origin, 0, ()).as_gone_after_boot()
                break


def _is_gone_after_boot(stack: Stack, host: StackHost, directory: str) -> bool:
    """Return whether a directory is below /run, and neither a package nor a unit creates it at each boot."""
    path = without_var_run(directory)
    if not path.startswith("/run/") or _OF_A_PACKAGE_AT_BOOT.match(path) or COLLECTED_PRESET in host.files:
        return False
    if _OF_RED_HAT_AT_BOOT.match(path) and host.name in red_hat_hosts(stack.hosts):
        return False
    return not _is_made_by_unit(host, path)


def _is_made_by_unit(host: StackHost, directory: str) -> bool:
    path, made = without_var_run(directory), []
    timed = [timer.service for timer in timers_of(host) if timer.service]
    for unit in (*(service.unit for service in services_of(host)), *timed):
        commands = with_called_scripts(host, "\n".join(unit.all("ExecStartPre", "ExecStart")))
        made += [*own_directories(unit), *directories_created(commands)]
    return any(is_at_or_above(path, without_var_run(other)) for other in made)


def _mentions(stack: Stack, host: StackHost) -> Iterator[DirectoryMention]:
    of_jobs = job_units(host)  # a cluster runs without their directories, so nothing shows that those exist
    for source, file in host.files.items():
        if not file.is_read or source in of_jobs or b"\0" in file.content[:100]:
            continue
        for mention in directories_named(source, file.text):
            if _is_on_server(stack, host, mention):
                continue
            is_for_start = source == FIRST_BOOT or not file.origin  # it may have been removed since
            if "%" not in mention.directory and (
                is_for_start or not lacks_directory(stack, host, mention.directory)
            ):
                yield mention


def _is_on_server(stack: Stack, host: StackHost, mention: DirectoryMention) -> bool:
    """Return whether a script of a host without a server names another host's data directory, for use over SSH."""
    text = host.text(mention.source)
    if not mention.is_in_command or not re.search(r"\bssh ", text) or host_facts(host)["data"]:
        return False
    line = text.split("\n")[mention.line - 1]
    directories = filter(None, (host_facts(other)["data"].rstrip("/") for other in stack.hosts))
    return any(data in line and mention.directory in (data, posixpath.dirname(data)) for data in directories)
