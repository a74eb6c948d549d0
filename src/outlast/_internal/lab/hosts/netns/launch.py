"""Starts a lab: creates new namespaces and runs the lab's init as process 1 in them.

Outlast runs this as ``python -m outlast._internal.lab.hosts.netns.launch FOLDER`` and reads one line from its stdout,
which is either ``ready`` or the reason for the failure. FOLDER contains launch.json (see LaunchPlan). This is a
separate program because a multithreaded process cannot enter a user namespace.
"""

from __future__ import annotations

import errno
import json
import os
import signal
import sys
from pathlib import Path
from typing import Final, NoReturn

from outlast._internal.base.files import write_atomic
from outlast._internal.lab.hosts import accounts
from outlast._internal.lab.hosts.agent import syscalls
from outlast._internal.lab.hosts.agent.port_forwarder import Gate
from outlast._internal.lab.hosts.netns.init import HOST_NAMESPACES, Init
from outlast._internal.lab.hosts.netns.lab_files import PID_NAME, LaunchPlan, process_start_ticks
from outlast._internal.lab.hosts.netns.network_manager import Wires

_LOOK_AGAIN_S: Final = 0.1


def main(folder: Path) -> int:
    """Launch the lab in ``folder`` from a forked child, which stays behind as the parent of the lab's init."""
    if os.fork() == 0:
        launch_and_reap(folder)
    return 0


def launch_and_reap(folder: Path) -> NoReturn:
    """Launch the lab, and stay alive as the parent of the lab's init process.

    To wait, this process executes ``tail --pid``, which exits when the init does. SIGCHLD stays ignored, so the
    init leaves no zombie, and the lab's namespaces disappear as soon as the init exits. Without this parent, the
    machine's process 1 would have to reap the init. That could take a second, and in a container it might never
    happen. Sources: wait(2), prctl(2).
    """
    syscalls.adopt_orphans()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    reader, writer = os.pipe()
    if os.fork() == 0:
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os._exit(_launch(folder, writer))
    os.close(writer)
    null = os.open(os.devnull, os.O_RDWR)
    for place in range(3):
        os.dup2(null, place)
    os.chdir("/")
    if pid := os.read(reader, 20).decode():
        os.execvp("tail", ["tail", f"--pid={pid}", f"--sleep-interval={_LOOK_AGAIN_S}", "-f", os.devnull])
    os._exit(1)


def _launch(folder: Path, parent: int) -> int:
    """Launch the lab in ``folder`` and report the result on stdout. Return 0 if the lab is ready.

    Args:
        parent: The pipe on which the parent process waits for the init's pid.
    """
    plan = LaunchPlan.load(folder)
    os.chdir(folder)
    uid, gid = os.geteuid(), os.getegid()
    # Open the log before entering the new mount namespace. A file that is open for writing on the lab's copy
    # of a mount would prevent that mount from becoming read-only.
    log = os.open(folder / "init.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    try:
        leave_machine(uid, gid)
    except OSError as error:
        print(f"refused: {error.strerror}", flush=True)
        return 1
    go_reader, go_writer = os.pipe()
    ready_reader, ready_writer = os.pipe()
    lifeline = os.dup(0)
    pid = os.fork()
    if pid == 0:
        os.close(go_writer)
        os.close(ready_reader)
        if os.read(go_reader, 1) != b"g":
            os._exit(1)  # the launcher died before it recorded this process's pid
        os.close(go_reader)
        _become_init(folder, plan, log, ready_writer, lifeline)
    os.close(ready_writer)
    # Record the pid before the init process does anything, so that the process can be found again after a
    # crash.
    write_atomic(folder / PID_NAME, json.dumps({"pid": pid, "start_ticks": process_start_ticks(pid)}))
    os.write(parent, b"%d" % pid)
    os.write(go_writer, b"g")
    with open(ready_reader, "rb") as pipe:  # noqa: PTH123 - a descriptor, not a path
        said = pipe.read().decode(errors="replace")
    print(said or "the lab's init process exited immediately; see init.log for its output", flush=True)
    return 0 if said == "ready" else 1


def leave_machine(uid: int, gid: int) -> None:
    """Enter new namespaces. If that needs privileges that this process lacks, become root in a new user namespace."""
    if uid == 0:
        try:
            syscalls.unshare(HOST_NAMESPACES)
            return
        except OSError as error:
            if error.errno != errno.EPERM:
                raise
    syscalls.unshare(HOST_NAMESPACES | syscalls.CLONE_NEWUSER)
    syscalls.map_user(0, uid, gid)


def _become_init(folder: Path, plan: LaunchPlan, log: int, ready: int, lifeline: int) -> NoReturn:
    """As process 1 of the new namespaces, set up the mounts, start the lab's helper processes, and serve."""
    null = os.open(os.devnull, os.O_RDONLY)
    for fd, place in ((null, 0), (log, 1), (log, 2)):
        os.dup2(fd, place)
    os.setsid()
    syscalls.set_process_name(f"lab:{plan.name}")
    writable = [Path(path) for path in plan.writable]
    visible = [Path(path) for path in plan.visible]
    try:
        syscalls.sethostname(plan.name)
        syscalls.isolate_mounts(writable, visible)
    except PermissionError as error:
        os.write(ready, f"refused: {error.strerror}".encode())
        os._exit(1)
    for path, copy in accounts.copies(folder).items():
        syscalls.mount(str(copy), str(path), None, syscalls.MS_BIND)
    init = Init(folder, writable, visible)
    init.fork_child("lab-wires", Wires(folder).serve)
    init.fork_child("lab-gate", Gate(folder).serve)
    os.write(ready, b"ready")
    os.close(ready)
    init.serve(lifeline)


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
