"""Finds the directories in which the user's cluster archives its WAL. The lab's hosts share them, as over NFS."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from pathlib import PurePosixPath
from typing import Final

from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.commands import code_of
from outlast._internal.deployment.hosts import SHARED, Stack, StackHost
from outlast._internal.deployment.stack.facts import host_facts
from outlast._internal.places.as_written.production.observed import network_location
from outlast._internal.places.as_written.production.settings import (
    recovery_settings,
    script_code,
    server_settings,
)
from outlast._internal.results.history.duties import ARCHIVES

REMOTE_REPOSITORIES: Final = "/var/lib/outlast-repositories"
"""The parent of the directories that stand in for repositories outside the lab."""
_DEFAULT_REPOSITORY: Final = "/var/lib/pgbackrest"
_PUSH: Final = re.compile(r"""((?:/[\w./-]*/)?pgbackrest)\s([^;&|"'\n]*\barchive-push\b[^;&|"'\n]*)""")
_OPTION: Final = re.compile(
    r"--(stanza|config(?:-path|-include-path)?|repo\d*-[\w-]+|pg1?-path)[= ]([\w./-]+)"
)
_WAL_FILE: Final = re.compile(r"(?<![\w:.@/-])(/[\w./-]+)/%f")
_SYSTEM_DIRECTORY: Final = re.compile(r"/(usr|dev|proc|sys|run|etc|bin|sbin|lib)(/.*)?|/(var|tmp)?")


def _text(stack: Stack, host: StackHost) -> str:
    """Return a host's commands, and the files of pgBackRest, which the model does not cover."""
    files = [code_of(host.text(path)) for path in host.matching("*pgbackrest*.conf")]
    return "\n".join([script_code(host), *files, archive_command(stack, host)])


def shared_directories(stack: Stack) -> list[str]:
    """Return the archive directories that the lab can share: pgBackRest's, or those that WAL is copied to and from."""
    nodes = [host for host in stack.hosts if host_facts(host)["port"]]
    found = {posixpath.normpath(path) for host in nodes for path in _directories(stack, host)}
    taken = [path for host in stack.hosts for path in (*host.files, f"{host_facts(host)['data']}/")]
    data = tuple(f"{host_facts(host)['data'].rstrip('/')}/" for host in nodes)
    return sorted(
        path
        for path in found
        if not _SYSTEM_DIRECTORY.fullmatch(path)
        and not path.startswith(data)
        and not any(path.startswith(f"{other}/") for other in found)
        and not any(file.startswith(f"{path}/") for file in taken)
    )


def _directories(stack: Stack, host: StackHost) -> Iterator[str]:
    text = _text(stack, host)
    if _PUSH.search(text):
        options = re.findall(r"(?m)(?:^[ \t]*|--)repo(\d*)-(path|host|type)\s*=\s*([\w./-]+)", text)
        repositories = {"1": {}} if not options else dict[str, dict[str, str]]()
        for number, key, value in options:
            repositories.setdefault(number or "1", {})[key] = value
        for repository in repositories.values():
            if "host" not in repository and repository.get("type", "posix") in ("posix", "cifs"):
                yield repository.get("path", _DEFAULT_REPOSITORY)
    read = _WAL_FILE.findall(" ".join(recovery_settings(stack, "restore_command")))
    for path in set(_WAL_FILE.findall(archive_command(stack, host))):
        if path in read or _is_listed(host, path) or network_location(stack, host, path):
            yield path


def unconfirmed_shares(stack: Stack) -> list[str]:
    """Return the directories that the lab shares, although neither the user nor ``outlast collect`` says so."""
    nodes = [host for host in stack.hosts if host_facts(host)["port"]]
    unconfirmed = []
    for path in shared_directories(stack) if len(nodes) > 1 else ():
        users = [host for host in nodes if path in map(posixpath.normpath, _directories(stack, host))]
        locations = {network_location(stack, host, path) for host in users}
        is_observed = len(locations) == 1 and "" not in locations
        if not is_observed and not all(_is_listed(host, path) for host in users):
            unconfirmed.append(path)
    return unconfirmed


def _is_listed(host: StackHost, path: str) -> bool:
    listed = [REMOTE_REPOSITORIES, *code_of(host.text(SHARED)).split()]
    return any(map(PurePosixPath(path).is_relative_to, listed))


def note_shared_directories(stack: Stack) -> None:
    """Record each WAL archive that the lab's hosts share on a guess. If the user's do not, archiving fails there."""
    for path in unconfirmed_shares(stack):
        lab = f"the lab's hosts share that directory; if yours do, list it in each HOST{SHARED}"
        yours = f"WAL is archived in {path}"
        stack.differences.append(
            LabDifference(file=stack.origin, yours=yours, lab=lab, decisive=False, duty=ARCHIVES.label)
        )


def archive_command(stack: Stack, host: StackHost) -> str:
    """Return the effective ``archive_command`` of a host's server, or ""."""
    return next((setting.text for setting in server_settings(stack, "archive_command", host)), "")


def stanza_command(stack: Stack, host: StackHost) -> list[str]:
    """Return the command that creates pgBackRest's stanza, or [] if the lab should create none."""
    observed = stack.observed.host(host.name) if stack.observed else None
    if observed and observed.server and observed.server.archiver.is_failing:
        # The user's archiver is failing, maybe for lack of a stanza. Creating the stanza would hide that.
        return []
    command = pgbackrest_command(stack, host)
    return [*command, "--no-online", "stanza-create"] if command else []


def pgbackrest_command(stack: Stack, host: StackHost) -> list[str]:
    """Return pgBackRest with the options that name a node's stanza, or [] if the node does not archive with it."""
    pushes = _PUSH.findall(_text(stack, host))
    if not pushes:
        return []
    # Use the last match: that is archive_command, unless it leaves pgBackRest to a script.
    program, arguments = pushes[-1]
    options = dict(_OPTION.findall(arguments))
    sections = re.findall(
        r"(?m)^\[(?!global\])([\w-]+)\]", "\n".join(map(host.text, host.matching("*pgbackrest*.conf")))
    )
    if not options.setdefault("stanza", "".join(sections[:1])):
        return []
    return [program, *(f"--{key}={value}" for key, value in options.items())]


def repository_host(stack: Stack, host: StackHost) -> str:
    """Return the host that keeps a node's pgBackRest repository, or "" if the node reaches it as a directory."""
    names = re.findall(r"(?m)(?:^[ \t]*|--)repo1?-host\s*=\s*([\w.-]+)", _text(stack, host))
    addresses = {stack.address_of(name) for name in names}
    return next((other.name for other in stack.hosts if other.address in addresses), "")
