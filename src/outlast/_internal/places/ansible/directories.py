"""Tells which directories a task that was not run would have filled, emptied or replaced."""

from __future__ import annotations

import json
import posixpath
import re
from collections.abc import Iterator
from itertools import pairwise
from typing import Final

from outlast._internal.deployment.commands import ProgramCall, code_of, with_constants
from outlast._internal.places.ansible.commands import (
    COPIERS,
    READERS,
    calls_in,
    copy_operands,
    is_harmless_module,
)
from outlast._internal.places.ansible.guest.journal import UNKNOWN, PlaybookEvent

_KEEP_OTHER_FILES: Final = re.compile(
    r"initdb|pg_(ctl|ctlcluster|createcluster|basebackup|controldata|checksums|dump|dumpall|restore|rewind|conftool)"
    r"|postgresql-?\d*-(setup|check-db-dir)|create(db|user)|(user|group)(add|mod)|adduser|openssl|cfssl\w*|ssh-keygen"
    r"|du|df|tree|file|findmnt|mountpoint|lsof|fuser|readlink|realpath|dirname|basename|[gs]etfacl|chattr|touch|rmdir"
    r"|sed|awk|tee|zip|gzip|pip3?|virtualenv"
)
"""The programs that leave the files in a directory that they name as they are. Readers come on top."""
_FILL_WORKING_DIRECTORY: Final = (
    "tar",
    "unzip",
    "cpio",
    "7z",
    "git",
    "svn",
    "hg",
    "patch",
    "make",
    "stow",
    "wget",
)
_ONLY_LOOKS: Final = {
    "tar": re.compile(r"(?!.*(^| )(-?[a-zA-Z]*x[a-zA-Z]*|--extract|--get)( |$)).*"),
    "git": re.compile(
        r"(.* )?(status|log|diff|show|rev-parse|describe|config|init|add|commit|push|fetch)( .*)?"
    ),
    "find": re.compile(r"(?!.*(-delete|-exec)).*"),
}
"""The arguments with which a program changes no content."""
_DIRECTORY_OPTIONS: Final = {"tar": ("-C", "--directory"), "unzip": ("-d",), "wget": ("-P", "-O")}
_WRITES_ONLY_ITS_PATH: Final = re.compile(
    r"(postgresql|openssl|x509|consul)_.*|uri|etcd3|supervisorctl|haproxy"
)
_STATEMENT_END: Final = re.compile(r"\n|&&|;")
_CHANGES_DIRECTORY: Final = re.compile(r"""\b(?:cd|pushd) +["']?([\w./@+-]+)""")
_RUNS_LOCAL_SCRIPT: Final = re.compile(r"\s*(sudo +)?(\./|(ba)?sh +(\./)?\w)")
_ON_OTHER_HOST: Final = re.compile(r"[\w.@-]+:(/.*)")


def changed_directories(event: PlaybookEvent) -> set[str]:
    """Return the paths at or below which a task may change files. They may be patterns."""
    if event.kind == "module":
        paths = [] if is_harmless_module(event) else _named_by_module(event)
    else:
        paths = list(_changed_by_script(event.text, event.path))
    return {posixpath.normpath(path) for path in paths if path.startswith("/") and UNKNOWN not in path}


def remote_destinations(event: PlaybookEvent) -> set[str]:
    """Return the paths to which a command copies files on another host."""
    found: set[str] = set()
    for call in calls_in(event.text) if event.kind == "command" else ():
        if posixpath.basename(call.program) in ("rsync", "scp"):
            matches = filter(None, map(_ON_OTHER_HOST.fullmatch, _destinations(call)))
            found.update(posixpath.normpath(match[1]) for match in matches)
    return found


def _named_by_module(event: PlaybookEvent) -> list[str]:
    """Return a module's destination. One that we do not know, such as the project's own, may use any argument."""
    if event.path.startswith("/") or _WRITES_ONLY_ITS_PATH.fullmatch(event.names[0]):
        return [event.path]
    return [value for value in json.loads(event.text).values() if isinstance(value, str)]


def _changed_by_script(script: str, directory: str) -> Iterator[str]:
    for line in code_of(with_constants(script)).replace("\\\n", " ").splitlines():
        if moved := _CHANGES_DIRECTORY.search(line):
            directory = posixpath.join(directory, moved[1])
        if any(map(_RUNS_LOCAL_SCRIPT.match, _STATEMENT_END.split(line))):
            yield directory
        for call in calls_in(line):
            yield from (posixpath.join(directory, path) for path in _changed_by_call(call))


def _changed_by_call(call: ProgramCall) -> list[str]:
    program = posixpath.basename(call.program)
    if program in READERS or _KEEP_OTHER_FILES.fullmatch(program):
        return []
    if program in _ONLY_LOOKS and _ONLY_LOOKS[program].fullmatch(" ".join(call.arguments)):
        return []
    if program in COPIERS:
        return _destinations(call) + (copy_operands(call)[0] if program == "mv" else [])
    words = [part for word in call.arguments for part in word.split("=", 1)]
    options = _DIRECTORY_OPTIONS.get(program, ())
    if stated := [value for option, value in pairwise(words) if option in options]:
        return stated
    if program in ("rm", "find"):
        return [word for word in words if not word.startswith("-") and (program == "rm" or "/" in word)]
    named = [path[0] for word in words if (path := re.search(r"(?:(?<=^-\w)|^)/.+", word))]
    return [*named, "."] if program in _FILL_WORKING_DIRECTORY else named


def _destinations(call: ProgramCall) -> list[str]:
    """Return the paths that a program such as ``cp`` writes, if its last operand is a directory."""
    sources, target = copy_operands(call)
    program = posixpath.basename(call.program)
    is_recursive = any(re.fullmatch(r"-\w*[rRaT]\w*|--(recursive|archive)", word) for word in call.arguments)
    if target and ((is_recursive and program != "rsync") or (not sources and program != "install")):
        return [target]
    names = [posixpath.basename(source) for source in sources]
    return [posixpath.join(target, "" if name == "*" or "$" in name else name) for name in names]
