"""Decides whether an archive_command fails in the lab because of the user's files.

That is so only if the failure shows it. The lab has none of the user's other machines, mounts and credentials, so any
error that one of those may explain proves nothing.
"""

from __future__ import annotations

import posixpath
import re
from typing import Final

from outlast._internal.base.errors import ClusterError, OutlastError
from outlast._internal.deployment.commands import parsed_invocations
from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.lab.interfaces.recovery import InconclusiveError
from outlast._internal.places.as_written.production.archive import (
    archive_command,
    is_inside,
    shared_directories,
)
from outlast._internal.places.as_written.production.backup_jobs import with_scripts
from outlast._internal.places.as_written.production.observed import lacks_directory
from outlast._internal.places.as_written.production.settings import server_settings
from outlast._internal.places.as_written.running import archiver, pgbackrest_errors
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.places.as_written.running.pgbackrest_check import PgBackRestCheck
from outlast._internal.places.as_written.running.scripts import quoted

_MISUSE: Final = re.compile(
    r"(?i)syntax error|bad substitution|illegal option|unexpected operator|missing (\w+ ){0,2}operand|extra operand"
    r"|are the same file|[:'] ?'?([0-9A-F]{24}|[0-9A-F]{8}\.history)'?: No such file"
    r"|cannot (stat|open) '?([0-9A-F]{24}|[0-9A-F]{8}\.history)\b"
    r"|\b(cp|mv|cat|test|install|mkdir|gzip|dd): (invalid|unrecognized) option"
)
"""Matches the errors of a command that is wrong on any host, such as one that reads %f instead of %p."""
_OF_THE_LAB: Final = re.compile(
    r"not found|No space left|/usr/.*Read-only file system|not permitted|Permission denied"
)
_BASIC_PROGRAMS: Final = re.compile(
    r"(ba|da)?sh|cat|cmp|cp|dd|echo|false|gzip|install|ln|mkdir|mv|printf|rm|sync|test|touch|true"
)
_PATH: Final = re.compile(r"(?<![\w%$}.-])/[\w./-]*")
_VARIABLE: Final = re.compile(r"\$\{?([A-Za-z_]\w*)")


def archive_failure(cluster: StackCluster, stack: Stack, node: str, *, has_worked: bool) -> OutlastError:
    """Return ClusterError for a failing archiver if the user's files are at fault, or else InconclusiveError."""
    host = next(host for host in stack.hosts if host.name == node)
    printed, ending = archiver.last_attempt(cluster.log_files(node))
    output = "\n".join(printed)
    if error := pgbackrest_errors.ERROR.search(output):
        what = f"archive_command fails on {node}"
        return PgBackRestCheck(cluster, stack).blame(node, what, error[0], "archive-push")
    places = [f" at {at.file}:{at.line}" for at in server_settings(stack, "archive_command", host) if at.line]
    shown = quoted(cluster.lab, output or ending) or "its log does not say why"
    message = f"archive_command{''.join(places[:1])} fails on {node}: {shown}"
    is_mistake = has_worked or _MISUSE.search(output) or _needs_nothing_else(stack, host)
    if ending and is_mistake and (has_worked or not _OF_THE_LAB.search(output)):
        return ClusterError(message)
    return InconclusiveError(f"{message}; Outlast cannot tell whether the lab or your files are at fault")


def _needs_nothing_else(stack: Stack, host: StackHost) -> bool:
    """Return whether a node's archive_command uses only what is the same in the lab as on the user's host."""
    code = with_scripts(host, archive_command(stack, host))
    programs = [call.program for call in parsed_invocations(code) if not host.origin_of(call.program)]
    if not all(_BASIC_PROGRAMS.fullmatch(posixpath.basename(program)) for program in programs):
        return False
    if any(not re.search(rf"\b{name}=", code) for name in _VARIABLE.findall(code)):
        return False  # an environment that the files may not show
    shared = shared_directories(stack)
    for path in map(posixpath.normpath, _PATH.findall(code)):
        is_same = path in (*shared, *programs, "/dev/null") or host.origin_of(path)
        is_missing_there_too = lacks_directory(stack, host, path) and not is_inside(path, shared)
        if not is_same and not is_missing_there_too:
            return False
    return True
