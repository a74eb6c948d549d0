"""Finds the directories that a host's files name and do not contain. The lab creates them, and lists each.

A copy of a host rarely has its empty directories, so this fills a real gap. But the guess is in the cluster's favour.
If a service needs the directory to start, production has it too. If only a command needs it, nobody may have noticed
that it is missing, so a run in which a command uses it cannot pass.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.documents import Documented
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.commands import command_lines, with_constants
from outlast._internal.deployment.hosts import FIRST_BOOT, Stack, StackHost
from outlast._internal.deployment.stack.facts import host_facts, included_directories, postgres_home
from outlast._internal.places.as_written.production.archive import shared_directories
from outlast._internal.places.as_written.production.observed import lacks_directory

STATED_PATH: Final = re.compile(
    r"""(?m)(?:([\w-]+)['"]?[ \t]*[:= ][ \t]*['"]?|(?<=[\s'">]))(/[\w@%.-][\w@%./-]*)"""
)
"""Matches an absolute path, and the setting's name or the word before it."""
_PACKAGED: Final = re.compile(
    r"/(dev|proc|sys|usr|s?bin|lib|lib64)(/.*)?|/(etc|home|mnt|opt|root|run|srv|tmp|var)?"
    r"|/var/(backups|cache|lib|lock|log|run|spool|tmp)|/run/lock"
    r"|/(etc|run|var/run|var/lib|var/log)/(postgresql|haproxy|pgbouncer|pgbackrest|etcd)"
)
"""Matches the directories that come with Linux, or with the package of the program that uses them."""
_CREATED: Final = "the lab creates the directory"


@dataclass(frozen=True, slots=True)
class SuppliedDirectory(Documented):
    """A directory that one of the user's files names, and that nothing shows to exist.

    Attributes:
        file: The first file that names it, on this machine.
        commands_in: The paths of the host's files whose commands name it. It is empty if a service needs it to start.
    """

    path: str
    file: str
    line: int
    commands_in: tuple[str, ...]

    def as_supplied(self) -> LabDifference:
        """Return the difference that is known before any run."""
        if not self.commands_in:
            return self._difference(_CREATED, is_used=False)
        return self._difference(
            f"{_CREATED}, and a run that uses it cannot pass; {self._remedy}", is_used=False
        )

    def as_used(self) -> LabDifference:
        """Return the difference for a run in which a command used the directory."""
        return self._difference(f"a command used the lab's stand-in; {self._remedy}", is_used=True)

    @property
    def _remedy(self) -> str:
        return f"if your hosts have it, add the empty directory HOST{self.path}"

    def _difference(self, lab: str, *, is_used: bool) -> LabDifference:
        yours = f"your files lack {self.path}"
        return LabDifference(
            file=self.file, line=self.line, yours=yours, lab=lab, decisive=is_used, is_guess=is_used
        )


@dataclass(frozen=True, slots=True)
class _Mention:
    """A line of the host's file `source` that needs `directory`."""

    directory: str
    source: str
    line: int
    is_in_command: bool


def is_directory_setting(key: str) -> bool:
    """Return whether a setting names a directory that must exist. A program creates its own data directory."""
    return bool(re.search(r"(?i)(dir|directory|directories|chroot)$", key)) and "data" not in key.lower()


def directories_to_create(stack: Stack, host: StackHost) -> list[str]:
    """Return the user's empty directories, and those that the host's files need."""
    needed = [mention.directory for mention in _mentions(stack, host)]
    return [*sorted(host.empty_directories), *needed, *included_directories(host)]


def supplied_directories(stack: Stack, host: StackHost) -> list[SuppliedDirectory]:
    """Return the directories that the lab creates on a guess."""
    mentions = [mention for mention in _mentions(stack, host) if host.origin_of(mention.source)]
    data = host_facts(host)["data"].rstrip("/") or "/nonexistent"
    shared = shared_directories(stack)
    known = [*host.files, *host.empty_directories, data, postgres_home(host), *shared]
    known += _created_by(host.text(FIRST_BOOT))
    of_services = [mention.directory for mention in mentions if not mention.is_in_command]
    supplied = []
    for path in dict.fromkeys(mention.directory for mention in mentions):
        if _PACKAGED.fullmatch(path) or any(_holds(path, other) for other in known):
            continue
        if any(_holds(top, path) for top in (data, *shared)):
            continue
        own = [mention for mention in mentions if mention.directory == path]
        is_for_service = any(_holds(path, other) for other in of_services)
        sources = () if is_for_service else tuple(dict.fromkeys(mention.source for mention in own))
        supplied.append(SuppliedDirectory(path, host.origin_of(own[0].source), own[0].line, sources))
    return supplied


def note_directories(stack: Stack) -> None:
    """Record each directory that the lab creates on a guess."""
    supplied = [directory for host in stack.hosts for directory in supplied_directories(stack, host)]
    stack.differences += dict.fromkeys(directory.as_supplied() for directory in supplied)


def _holds(directory: str, path: str) -> bool:
    return f"{path}/".startswith(f"{directory}/")


def _mentions(stack: Stack, host: StackHost) -> Iterator[_Mention]:
    for source, file in host.files.items():
        if not file.is_read or b"\0" in file.content[:100]:
            continue
        for mention in _mentions_in(source, file.text):
            if "%" not in mention.directory and not lacks_directory(stack, host, mention.directory):
                yield mention


def _mentions_in(source: str, text: str) -> Iterator[_Mention]:
    """Yield the directories that a file names and does not create."""
    code = re.sub(r"(?m)^[ \t]*[#;].*", "", text)
    is_script = text.startswith("#!") or source.endswith((".sh", ".py"))
    hooks = {command.line for command in command_lines(text) if not command.setting.startswith("Exec")}
    created = _created_by(code)
    for number, line in enumerate(code.split("\n"), start=1):
        for key, path in STATED_PATH.findall(line):
            directory = posixpath.normpath(path)
            if not is_directory_setting(key):
                directory = posixpath.dirname(directory)
            if not any(_holds(directory, own) for own in created):
                is_in_command = source != FIRST_BOOT and (is_script or number in hooks)
                yield _Mention(directory, source, number, is_in_command)


def _created_by(code: str) -> list[str]:
    """Return the directories that a file's commands create together with their parents."""
    if "mkdir" not in code and "install" not in code:
        return []
    commands = re.findall(r"\b(?:mkdir +-\w*p|install +-d)\b[^;&|\n]*", with_constants(code))
    return [posixpath.normpath(path) for command in commands for _, path in STATED_PATH.findall(command)]
