"""Decides whether one of pgBackRest's errors is the fault of the user's files, and finds the line that it concerns."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.deployment.hosts import VERSIONS_FILE, Stack, StackHost
from outlast._internal.deployment.releases import is_older
from outlast._internal.places.as_written.production.pgbackrest import (
    config_files,
    server_service,
    stated_options,
)
from outlast._internal.places.as_written.software.pgbackrest import PGBACKREST

ERROR: Final = re.compile(r"(?s)ERROR: \[\d+\]: .*")
_REFUSAL: Final = re.compile(r"ERROR: \[0(27|31|32|33|37|48)\]|at line \d+: ")
"""Matches an error of the parser, and not of a command."""
_LATER_FEATURE: Final = re.compile(
    r"invalid (option '--|command ')|option 'beta'"
    r"|'sftp' is not allowed for 'repo\d+-type'|'(auto|pod-id|process)' is not allowed for 'repo\d+-\w+-key-type'"
    r"|boolean option '(--)?backup-standby'|'\d+(ms|[smhdw])' is not valid for '[\w-]+-(timeout|interval)'"
    r"|out of range for 'compress-level-network'"
)
"""Matches the refusals of what a later release may accept. Source: the history of pgBackRest's config.yaml."""
_FOREIGN_OPTION: Final = re.compile(r"invalid option '--([\w-]*_|(scope|role|datadir|connstring)=)")
"""Matches what no release accepts: a name with an underscore, or an option that Patroni adds without no_params."""
_OF_THE_LAB: Final = re.compile(
    r"unexpected control version|not built with|unable to get address|[Cc]ould not resolve|unreachable|No route to"
    r"|No space left|'/usr/[^']*'.*Read-only file system|command not found|timeout after|timed out"
)
_MISSING_FILE: Final = re.compile(
    r"unable to (open missing file|list file info for missing path) '(/etc/[^']*|\S*\.conf)'"
)
_REQUIRED: Final = re.compile(r"requires option: ([\w-]+)")
_CREDENTIAL: Final = re.compile(r".*-(key|key-secret|account|cipher-pass)")
_AT_LINE: Final = re.compile(r"(?s)(at line (\d+)): (.*)")
_OPTION_NAME: Final = re.compile(r"(?<=')[\w-]+(?=')|pg1-path")


def without_quoted_line(error: str) -> str:
    """Return an error without the line of a file that it quotes, which may hold a secret."""
    return _AT_LINE.sub(r"\1", error)


def doubt_about(stack: Stack, host: StackHost, error: str, own: str) -> str:
    """Return why the lab may be the cause of an error, as a clause, or "" if the user's files are.

    Args:
        own: The version of pgBackRest in the lab.
    """
    if _FOREIGN_OPTION.search(error):
        return ""
    stated = host.versions.get(PGBACKREST, "")
    if _REFUSAL.search(error) and stated and is_older(own, stated):
        return f"the lab's pgBackRest {own} is older than your {stated}, which may accept this"
    if _LATER_FEATURE.search(error) and stated != own:
        remedy = "" if stated else f"; state yours in {VERSIONS_FILE}"
        return f"another version than the lab's pgBackRest {own} may accept this{remedy}"
    if _OF_THE_LAB.search(error) or _MISSING_FILE.search(error):
        return "the lab may lack something that your hosts have"
    if not config_files(stack, host) and _lacks_options(error):
        return f"your files have no pgbackrest.conf for {host.name}; add it"
    required = _REQUIRED.search(error)
    if required and _CREDENTIAL.fullmatch(required[1]) and _may_be_in_unknown_unit(stack, host, required[1]):
        return f"{required[1]} may be in the environment of a unit that your files lack; add the unit and its files"
    return ""


def _lacks_options(error: str) -> bool:
    return bool(_REQUIRED.search(error) or not _REFUSAL.search(error) or "must be specified" in error)


def _may_be_in_unknown_unit(stack: Stack, host: StackHost, name: str) -> bool:
    """Return whether the server's unit, or a file of its variables, is missing and may set an option."""
    service = server_service(host)
    if not service or any(option.name == name for option in stated_options(stack, host)):
        return False
    lacks_file = any(path.lstrip("-") not in host.files for path in service.unit.all("EnvironmentFile"))
    return lacks_file or not (service.has_own_unit or stack.observed)


def place_of(stack: Stack, host: StackHost, error: str, command: str) -> str:
    """Return the file and line that an error of a command concerns, or "" if it names no option and no line."""
    if at := _AT_LINE.search(error):
        return _place_of_line(stack, host, int(at[2]), at[3])
    names = _options_behind(error)
    for option in stated_options(stack, host, command):
        if option.name in names:
            return f"{option.file}:{option.line}" if option.line else option.file
    files = config_files(stack, host)
    if files and _REQUIRED.search(error):
        return host.source(files[0]).file
    return ""


def _options_behind(error: str) -> list[str]:
    """Return the options that an error names. For a missing one, return the type that makes it required."""
    if required := _REQUIRED.search(error):
        repository = required[1].partition("-")[0]
        return [f"{repository}-cipher-type" if "cipher" in required[1] else f"{repository}-type"]
    return ["pg1-path"] if "unable to chdir()" in error else _OPTION_NAME.findall(error)


def _place_of_line(stack: Stack, host: StackHost, number: int, quoted: str) -> str:
    """pgBackRest checks each file by itself, and names the line but not the file."""
    for source in map(host.source, config_files(stack, host)):
        line = "".join(source.text.split("\n")[number - 1 : number]).split()
        if line and " ".join(line) in " ".join(quoted.split()):
            return f"{source.file}:{number}"
    return ""
