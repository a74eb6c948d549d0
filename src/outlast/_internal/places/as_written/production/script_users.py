"""Works out which user runs each of keepalived's scripts. Source: keepalived.conf(5), and keepalived's lib/notify.c.

In a lab, keepalived cannot switch users, so every script has root's rights.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from outlast._internal.deployment.commands import command_lines, invocations, with_constants
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.deployment.model.keepalived import keepalived_of
from outlast._internal.deployment.services import services_of

DEFAULT_USER: Final = "keepalived_script"
_PASSWD: Final = "/etc/passwd"
_NEEDS_ROOT: Final = re.compile(
    r"(killall|pkill|kill|ip6?tables|nft|ipvsadm|sysctl -w|ip( -\w+)* \w+ (add|del|delete|replace|flush|set))(?= |$)"
)
"""Matches a call that signals another user's process, even with signal 0, or that changes the network."""
_OWN_PROCESS: Final = re.compile(r"\$!|\$\$|%\d")
_NOT_ROOTS: Final = re.compile(r"/home/[^/]+/|/var/lib/(postgresql|pgsql)/|/etc/postgresql/")
"""Matches the directories that the usual packages and useradd give to another user."""


@dataclass(frozen=True, slots=True)
class KeepalivedScript:
    """A command of a check or a notification.

    Attributes:
        stated_user: The user that the files give it, or "".
        is_guarded: Whether ``enable_script_security`` is on.
    """

    host: StackHost
    command: FileSetting
    stated_user: str
    is_guarded: bool

    @property
    def user(self) -> str:
        return self.stated_user or "root"

    @property
    def program(self) -> str:
        return self.command.text.strip().partition(" ")[0]

    @property
    def command_line(self) -> str:
        """The part of its process's command line that does not depend on where the program is found."""
        return " ".join(
            [posixpath.basename(self.program), *re.sub("[\"']", "", self.command.text).split()[1:]]
        )

    def calls_that_need_root(self) -> Iterator[str]:
        """Yield the calls that a lab allows without noticing them."""
        lines = [self.command.text]
        lines += [line.text for line in command_lines(with_constants(self.host.text(self.program)))]
        for call in (call for line in lines for call in invocations(line) if not call.sudo_user):
            arguments = " ".join(call.arguments)
            needs_root = _NEEDS_ROOT.match(f"{posixpath.basename(call.program)} {arguments}")
            if needs_root and not _OWN_PROCESS.search(arguments) and not self._owns(call.arguments):
                yield needs_root[0]

    def _owns(self, names: tuple[str, ...]) -> bool:
        """Return whether the script's user runs the program with one of these names."""
        users = (own.unit.get("User", "root") for own in services_of(self.host) if own.program in names)
        return self.user in (*names, *users)


def keepalived_scripts(host: StackHost) -> list[KeepalivedScript]:
    scripts = []
    for service in services_of(host):
        if service.program != "keepalived":
            continue
        config = keepalived_of(service)
        is_guarded = bool(config.global_settings["enable_script_security"])
        default = DEFAULT_USER if _shows_default_user(host) else service.unit.get("User")
        for command, account in config.commands_with_accounts:
            scripts.append(KeepalivedScript(host, command, account[0] if account else default, is_guarded))
    return scripts


def _shows_default_user(host: StackHost) -> bool:
    """Return whether a file such as /etc/passwd or a rule of sudo names that account."""
    texts = (
        file.text
        for path, file in host.files.items()
        if file.origin and "keepalived" not in path.split("/")[:-1]
    )
    return any(re.search(rf"(?m)^[^#\n]*(?<![\w/.-]){DEFAULT_USER}(?![\w/.-])", text) for text in texts)


def note_script_users(stack: Stack) -> None:
    """Record where the real keepalived may refuse a script, or run it without the rights that it needs."""
    for script in (script for host in stack.hosts for script in keepalived_scripts(host)):
        file, line = script.command.file, script.command.line
        if not script.stated_user and not script.host.origin_of(_PASSWD):
            outcome = "keepalived drops the script" if script.is_guarded else "the script runs as root"
            lab = f"the lab has no user {DEFAULT_USER}, so {outcome}; set script_user, or add HOST{_PASSWD}"
            stack.differ(file, "no user is stated for a script", lab, decisive=script.is_guarded)
        if script.user != "root":
            for call in script.calls_that_need_root():
                lab = "the lab allows that, but a real host needs root for it; use sudo, or run the script as root"
                stack.differ(file, f"this script runs {call} as {script.user}", lab, line=line)
        elif script.is_guarded and not stack.observed and (directory := _NOT_ROOTS.match(script.program)):
            lab = "the lab runs it, but enable_script_security refuses it if another user than root owns that directory"
            stack.differ(file, f"root runs a script below {directory[0]}", lab, line=line)
