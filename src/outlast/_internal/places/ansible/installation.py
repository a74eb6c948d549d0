"""Finds the user's Ansible, and the directories without which it cannot run."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import UnavailableError

_OLDEST: Final = (2, 16)
_TIMEOUT_S: Final = 60.0
_DESCRIBE: Final = "import json, sys; print(json.dumps([[sys.prefix, sys.base_prefix], sys.path]))"
_INSTALL: Final = "install the version that you deploy with, as in: pipx install --include-deps ansible"


@dataclass(frozen=True, slots=True)
class AnsibleInstallation:
    """An installed Ansible.

    Attributes:
        libraries: The directories of its Python's packages.
        visible: Everything that its Python needs, with those directories.
        config: The configuration file that it uses outside any project, or None.
    """

    version: str
    python: str
    libraries: tuple[Path, ...]
    visible: tuple[Path, ...]
    config: Path | None


def find_ansible() -> AnsibleInstallation:
    """Return the Ansible on the PATH, or else the one beside Outlast. Raises UnavailableError."""
    program = shutil.which("ansible-playbook") or shutil.which(
        "ansible-playbook", path=Path(sys.executable).parent
    )
    if program is None:
        raise UnavailableError("a playbook needs ansible-playbook, which is not on the PATH", hint=_INSTALL)
    report = _output([str(Path(program).absolute()), "--version"])
    version = re.search(r"\[core ((\d+)\.(\d+)[^\]]*)\]", report)
    python = re.search(r"(?m)^ *python version = .*\((/.+)\)$", report)
    if not version or not python or (int(version[2]), int(version[3])) < _OLDEST:
        raise UnavailableError(
            f"{program} is older than ansible-core {_OLDEST[0]}.{_OLDEST[1]}", hint=_INSTALL
        )
    prefixes, search_path = json.loads(_output([python[1], "-c", _DESCRIBE]))
    libraries = [Path(entry) for entry in search_path if entry.endswith("-packages")]
    visible = [Path(prefix, part) for prefix in prefixes for part in ("bin", "lib", "lib64", "pyvenv.cfg")]
    config = re.search(r"(?m)^ *config file = (/.+)$", report)
    return AnsibleInstallation(
        version[1], python[1], tuple(libraries), (*visible, *libraries), Path(config[1]) if config else None
    )


def _output(argv: list[str]) -> str:
    """Run a program where it finds no file of the project, and return its output. Raises UnavailableError."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("ANSIBLE_")}
    try:
        return subprocess.run(
            argv,
            cwd="/",
            env=environment | {"LC_ALL": "C.UTF-8"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=_TIMEOUT_S,
            check=True,
        ).stdout
    except (OSError, subprocess.SubprocessError) as error:
        raise UnavailableError(f"cannot run {argv[0]}: {error}", hint=_INSTALL) from None
