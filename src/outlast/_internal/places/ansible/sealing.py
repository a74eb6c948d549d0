"""Runs a program in the seal of a lab host, with no network and a copy of one directory as its root.

The launcher is a separate program, because a multithreaded process cannot enter a user namespace.
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NoReturn, TypedDict

from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.hosts.agent import syscalls
from outlast._internal.lab.hosts.netns.launch import leave_machine
from outlast._internal.places.as_written.guest.seal import SealPlan, seal

_DISK_MB: Final = 1024
_FIRST_PID: Final = 1
_LINKS: Final = ("bin", "sbin", "lib", "lib64")
_TABLES: Final = ("/etc/alternatives", "/etc/ld.so.cache")
"""The files outside /usr without which its programs do not start."""


class _Launch(TypedDict):
    files: str
    root: str
    argv: list[str]
    environment: dict[str, str]
    visible: list[str]


def run_sealed(
    files: Path,
    argv: Sequence[str],
    environment: Mapping[str, str],
    visible: Sequence[Path],
    timeout_s: float,
) -> bytes:
    """Run a program as process 1 of a seal, and return its output. All its processes end with it.

    Args:
        files: The directory whose copy becomes the root.
        visible: The paths besides /usr that the program may read.

    Raises:
        UnavailableError: The program could not be sealed, so it was not started; or it failed.
        subprocess.TimeoutExpired: It was killed at the time limit.
    """
    shown = {path for path in (*visible, *map(Path, _TABLES)) if path.exists()}
    tops = [str(path) for path in shown - {Path("/usr")} if not {Path("/usr"), *shown} & set(path.parents)]
    with TemporaryDirectory(prefix="outlast-") as root:
        launch = _Launch(
            files=str(files), root=root, argv=list(argv), environment=dict(environment), visible=sorted(tops)
        )
        done = subprocess.run(
            [sys.executable, "-P", "-m", __name__],
            input=json.dumps(launch).encode(),
            capture_output=True,
            timeout=timeout_s,
            start_new_session=True,
            check=False,
        )
    if done.returncode:
        reason = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise UnavailableError(
            f"cannot run Ansible in a sealed process: {reason or f'it exited with {done.returncode}'}",
            hint="Outlast never runs a playbook unsealed; 'outlast doctor' checks this machine's namespaces",
        )
    return done.stdout


def _launch(launch: _Launch) -> NoReturn:
    root, outside = Path(launch["root"]), str(Path("/proc/self/ns/net").readlink())
    leave_machine(os.geteuid(), os.getegid())
    syscalls.die_with_parent(signal.SIGKILL)
    if first := os.fork():
        sys.exit(os.waitstatus_to_exitcode(os.waitpid(first, 0)[1]))
    syscalls.die_with_parent(signal.SIGKILL)
    syscalls.coarsen_timers()  # Ansible polls its workers every 0.1 ms
    syscalls.sethostname("localhost")
    syscalls.mount("none", "/", None, syscalls.MS_REC | syscalls.MS_PRIVATE)
    syscalls.mount("tmpfs", str(root), "tmpfs", syscalls.MS_NOSUID | syscalls.MS_NODEV, f"size={_DISK_MB}m")
    shutil.copytree(launch["files"], root, symlinks=True, dirs_exist_ok=True)
    for name in _LINKS:
        (root / name).symlink_to(f"usr/{name}")
    plan = SealPlan(
        layers=["/usr"], visible=launch["visible"], own=[], shared={}, device="", network=[], outside=outside
    )
    seal(root, plan, _FIRST_PID)
    os.execve(launch["argv"][0], launch["argv"], launch["environment"])


if __name__ == "__main__":
    try:
        _launch(json.load(sys.stdin))
    except OSError as error:
        sys.exit(str(error))
