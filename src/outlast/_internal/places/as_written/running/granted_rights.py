"""Compares what a run's programs did as root with what the user's sudoers files allow.

A lab's sudo and systemctl obey every user, so a run can succeed with rights that the real hosts would refuse.
"""

from __future__ import annotations

import contextlib
import json
import posixpath
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.facts.model import ClusterFacts, ObservedHost
from outlast._internal.deployment.formats.sudoers import DIRECTORY, MAIN_FILE, RED_HAT_PATH, SudoCall, Sudoers
from outlast._internal.deployment.hosts import StackHost
from outlast._internal.deployment.red_hat import red_hat_hosts
from outlast._internal.places.as_written.guest.journal import PRIVILEGES
from outlast._internal.places.as_written.guest.privileges import PrivilegedCall


def logged_calls(folder: Path) -> list[PrivilegedCall]:
    """Return the calls in the log of the host with this directory."""
    log, calls = folder / "log" / f"{PRIVILEGES}.log", []
    for line in log.read_text(errors="replace").splitlines() if log.exists() else ():
        with contextlib.suppress(ValueError):  # the log also has a line for each boot
            calls.append(json.loads(line[line.index("{") :]))
    return calls


def sudoers_files(root: Path) -> dict[str, str]:
    """Return the text of each of a host's sudoers files, by its path on the host."""
    paths = [*root.glob(f"{MAIN_FILE[1:]}*"), *root.glob(f"{DIRECTORY[1:]}/*")]
    return {
        f"/{path.relative_to(root)}": path.read_bytes().decode(errors="replace")
        for path in paths
        if path.is_file() and not path.is_symlink()
    }


def granted_rights(
    calls: Mapping[str, Iterable[PrivilegedCall]],
    files: Mapping[str, Mapping[str, str]],
    observed: ClusterFacts | None = None,
    hosts: Sequence[StackHost] = (),
) -> Iterator[LabDifference]:
    """Yield a difference for each call that the user's files do not allow. The mappings are by host.

    If no host has a sudoers file, a call of sudo is judged by what was observed, or else prevents a pass.
    ``hosts`` supplies each user's groups, and the distribution.
    """
    are_rules_stated = any(files.values())
    red_hat = red_hat_hosts(hosts)
    groups = {host.name: host.text("/etc/group") for host in hosts}
    for host, own in calls.items():
        sudoers = Sudoers.of(files[host]) if are_rules_stated else None
        facts = observed.host(host) if observed else None
        default_path = RED_HAT_PATH if host in red_hat and MAIN_FILE not in files[host] else ""
        differences = (
            _difference(host, call, sudoers, facts, default_path, groups.get(host, "")) for call in own
        )
        yield from dict.fromkeys(filter(None, differences))


def _difference(
    host: str,
    call: PrivilegedCall,
    sudoers: Sudoers | None,
    facts: ObservedHost | None,
    default_path: str,
    group_file: str,
) -> LabDifference | None:
    user, command = call["user"], _shown(call)
    if not call["run_as"]:
        lab = "the lab allowed that, but a real host needs root for it; use sudo, and allow the command in sudoers"
        return LabDifference(file=host, yours=f"a script ran {command} as {user}", lab=lab)
    yours = f"a script ran sudo {command} as {user}"
    if sudoers is None and user == "root":
        return None
    if sudoers is None and facts and user in facts.users_without_sudo:
        lab = f"the lab allowed that, but on the real host, sudo runs nothing for {user} without a password"
        return LabDifference(file=host, yours=yours, lab=lab)
    if sudoers is None and facts and _was_allowed(call, facts):
        return None
    if sudoers is None:
        lab = f"the lab allowed that, but your files have no rule for it; add yours in HOST{DIRECTORY}"
        return LabDifference(file=host, yours=yours, lab=lab)
    program = posixpath.join(call.get("found_in", ""), call["program"])
    asked = SudoCall(user, host, call["run_as"], program, call["arguments"], call["sets_environment"])
    asked = replace(asked, groups=_groups_of(user, group_file))
    if refusal := sudoers.refusal(asked):
        refusal += f"; sudo skips {sudoers.skipped[0]}, because its name has a dot" if sudoers.skipped else ""
        lab = f"the lab allowed that, but by this host's sudoers files, {refusal}"
        return LabDifference(file=host, yours=yours, lab=lab)
    if place := sudoers.unknown_default(asked):
        lab = f"the lab allowed that, but does not obey the setting at {place}"
        return LabDifference(file=host, yours=yours, lab=lab)
    directory, search_path = call.get("found_in"), sudoers.secure_path(asked) or default_path
    if directory and search_path and directory not in search_path.split(":"):
        lab = f"the lab found it in {directory}, which this host's secure_path lacks; write the full path"
        return LabDifference(file=host, yours=yours, lab=lab)
    return None


def _groups_of(user: str, group_file: str) -> tuple[str, ...]:
    entries = [line.strip().split(":") for line in group_file.splitlines()]
    return tuple(fields[0] for fields in entries if fields[3:] and user in fields[3].split(","))


def _was_allowed(call: PrivilegedCall, facts: ObservedHost) -> bool:
    """Return whether ``outlast collect`` asked the real sudo about this very command, which it allowed."""
    command = f"{call['program']} {call['arguments']}".strip()
    asked = [
        own for own in facts.permissions if (own.use, own.user, own.target) == ("sudo", call["user"], command)
    ]
    # A target without arguments may only hide them, and it does not name the user to run as.
    is_exact = bool(call["arguments"]) and call["run_as"] == "root"
    return is_exact and bool(asked) and not any(own.problem for own in asked)


def _shown(call: PrivilegedCall) -> str:
    """Return a call for a report. The arguments of most programs could hold a password."""
    if posixpath.basename(call["program"]) in ("systemctl", "service"):
        return f"{call['program']} {call['arguments']}"
    return call["program"]
