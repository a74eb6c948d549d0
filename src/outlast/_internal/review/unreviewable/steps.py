"""Builds the commands to suggest when the user's files cannot be reviewed as they are.

Each suggestion is a ``NextStep``. For example, it may copy the real files from the hosts, or test a running cluster.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Final

from outlast._internal.deployment.discovery.unreviewable import IsWorkable, NextStep
from outlast._internal.review.unreviewable.repository import PATRONI, PGPOOL, REPMGR

REVIEW_INPUT: Final = "outlast assess - --review-only"
TRIALS_MAX: Final = 5
"""The maximum number of files of one kind to examine, because each may need a trial plan."""

_DEPLOY_TO_HOSTS: Final = (
    *("ansible", "autobase", "pigsty", "puppet", "salt", "chef"),
    *("terraform", "nix", "vagrant", "script", "template"),
)
_FILE_NAMES: Final = {
    PATRONI: r"(patroni|postgres)[\w-]*\.ya?ml",
    REPMGR: r"repmgr\.conf",
    PGPOOL: r"pgpool\.conf",
}
_SEARCHED_NAMES: Final = {REPMGR: "repmgr.conf", PGPOOL: "pgpool.conf"}
_PATHS_IN_IMAGES: Final = {
    (REPMGR, "bitnami"): "/opt/bitnami/repmgr/conf/repmgr.conf",
    (PGPOOL, "bitnami"): "/opt/bitnami/pgpool/conf/pgpool.conf",
    (PATRONI, "spilo"): "/home/postgres/postgres.yml",
}
"""The path of a manager's configuration file in well-known images, by (manager, word in the image's name)."""


def argument(path: Path) -> str:
    """Return a shell-quoted path that cannot be mistaken for an option or for the name of an Outlast preset."""
    is_ambiguous = str(path).startswith("-") or (len(path.parts) == 1 and not path.suffix)
    return shlex.quote(f"./{path}" if is_ambiguous else str(path))


def unused_name(stem: str, suffix: str = "") -> str:
    """Return a name that nothing in the current directory has."""
    names = (f"{stem}{suffix}" if number == 1 else f"{stem}-{number}{suffix}" for number in count(1))
    return next(name for name in names if not os.path.lexists(name))


@dataclass(frozen=True, slots=True)
class LabCandidate:
    """An ``outlast assess`` command that a hint would like to recommend."""

    purpose: str
    sources: Sequence[Path] = ()
    compose: Sequence[Path] = ()

    def step(self, is_workable: IsWorkable | None) -> NextStep | None:
        """Return the command as a suggestion, or None unless it has a workable plan."""
        sources, compose = list(map(argument, self.sources)), list(map(argument, self.compose))
        if not is_workable or not is_workable(
            shlex.split(" ".join(sources)), compose=list(map(str, self.compose))
        ):
            return None
        words = [*sources, *(f"--compose {file}" for file in compose)]
        return NextStep(self.purpose, f"outlast assess {' '.join(words)}")


def as_deployed_step(kind: str, file: Path | None, is_workable: IsWorkable | None) -> NextStep | None:
    """Suggest a command that tests the cluster as the user's deployment tool builds it.

    ``kind`` names the tool, such as ``ansible``. Return None if there is no such command for it.
    """
    if kind == "compose" and file:
        purpose = "to test a scratch copy with your own images and entrypoints"
        return LabCandidate(purpose, compose=(file,)).step(is_workable)
    if kind not in _DEPLOY_TO_HOSTS:
        return None
    return NextStep(
        "to test a staging cluster that it has built, with your hosts in place of HOST",
        "outlast attach ssh://HOST,HOST --sudo --name staging --allow load --allow faults=all && "
        "outlast assess staging --in-place",
    )


def translation_step(file: Path, is_workable: IsWorkable | None) -> NextStep | None:
    """Suggest a command that imports a file and tests the result in a lab, if that command works."""
    return LabCandidate("to test a translation in a lab", (file,)).step(is_workable)


def collect_step(when: str, hosts: Sequence[str] = ()) -> NextStep:
    """Suggest a command that copies the configuration files from running hosts.

    Args:
        when: A phrase for the message, such as "after you run the playbook".
    """
    purpose = f"to copy the real files over SSH {when}"
    if not hosts:
        purpose += ", with your hosts in place of HOST"
    words = ["outlast", "collect", *(hosts or ["HOST"])]
    if not hosts or not all(host.removeprefix("ssh://").startswith("root@") for host in hosts):
        words.append("--sudo")
    return NextStep(purpose, shlex.join([*words, "--out", unused_name("collected")]))


def vagrant_step(vagrantfile: Path) -> NextStep:
    """Suggest a command that copies the configuration files from Vagrant's machines."""
    config = unused_name("vagrant-ssh", ".conf")
    directory = "" if vagrantfile.parent == Path() else f"VAGRANT_CWD={argument(vagrantfile.parent)} "
    hosts = f"""$(awk '$1 == "Host" {{print $2}}' {config})"""
    return NextStep(
        "to copy the real files from the machines once they are up and provisioned",
        f"{directory}vagrant ssh-config > {config} && "
        f"outlast collect {hosts} --ssh-config {config} --sudo --out {unused_name('collected')}",
    )


def attach_step(target: str, purpose: str) -> NextStep:
    """Suggest a command that attaches a running cluster and assesses it.

    Args:
        target: The arguments for ``outlast attach``.
    """
    name = unused_name("running", ".yaml").removesuffix(".yaml")
    return NextStep(purpose, f"outlast attach {target} --name {name} && outlast assess {name}")


def print_command(manager: str, image: str, texts: Iterable[str]) -> str:
    """Return a command that prints a cluster manager's configuration file in its container.

    If the file's path is unknown, the command for repmgr or Pgpool-II searches for the file. For Patroni, the
    result is then "".

    Args:
        texts: The scripts and commands that may name the file.
    """
    for (owner, word), path in _PATHS_IN_IMAGES.items():
        if owner == manager and word in image:
            return f"cat {path}"
    path_pattern = rf"(?<![\w}})$./:-])(?:/[\w.-]+){{0,8}}/{_FILE_NAMES[manager]}(?![\w.])"
    listed = list(texts)
    # A script may also mention a file that it only copies. Prefer the path that it passes to the program, and
    # then a path that it writes.
    for prefix in (r"(?:-f|--config-file|\bpatroni)[ =\"',]+", r">[ \"']*", ""):
        for text in listed:
            if match := re.search(f"{prefix}(?P<path>{path_pattern})", text):
                return f"cat {match['path']}"
    if manager not in _SEARCHED_NAMES:
        return ""
    search = (
        f"find /etc /opt /usr/local /var/lib /home -name {_SEARCHED_NAMES[manager]} 2>/dev/null | head -n 1"
    )
    return shlex.join(["sh", "-c", f'cat "$({search})"'])
