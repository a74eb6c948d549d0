"""Programs that run on a host of the lab for as long as a fault lasts, and one that measures there.

They outlive the tool, end with their host, and undo what they did when they get SIGTERM. Only the standard library:
they are called in a child of the host's init, without exec.
"""

from __future__ import annotations

import contextlib
import mmap
import os
import resource
import signal
import sys
import time
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING

from outlast.moved import moved_names


def _processes() -> dict[int, tuple[int, str, str]]:
    """Return parent, name and state letter of each process but the host's init and this one."""
    processes = {}
    for entry in Path("/proc").iterdir():
        if not entry.name.isdecimal() or int(entry.name) in (1, os.getpid()):
            continue
        try:
            name, _, rest = (entry / "stat").read_text().partition("(")[2].rpartition(")")
        except OSError:
            continue
        fields = rest.split()
        processes[int(entry.name)] = (int(fields[1]), name, fields[0])
    return processes


def send_signal(pid: int, number: signal.Signals) -> None:
    """Signal a process unless it has ended."""
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, number)


def crash_loop() -> int:
    """Kill a program again and again.

    argv: period in seconds, the program's name, and optionally its pid file and ``tree`` or ``parent``. With a pid
    file only that process is killed, and with ``tree`` also its children. Without one, commas separate several names.
    """
    period_s, process = float(sys.argv[1]), sys.argv[2]
    pid_file, extent = sys.argv[3:] or ("", "tree")
    while True:
        processes = _processes()
        if pid_file:
            try:
                master = int(Path(pid_file).read_text().split("\n", 1)[0])
            except (OSError, ValueError):
                master = 0
            # By name too: after a crash the lock file names a pid that may belong to another program by now.
            doomed = [
                pid
                for pid, (parent, name, _state) in processes.items()
                if name == process and (pid == master or (parent == master and extent == "tree"))
            ]
        else:
            parents = {
                pid: parent for pid, (parent, name, _state) in processes.items() if name in process.split(",")
            }
            doomed = [pid for pid, parent in parents.items() if extent == "tree" or parent not in parents]
        for pid in doomed:
            send_signal(pid, signal.SIGKILL)
        if doomed:
            print(f"killed {doomed}", flush=True)
        time.sleep(period_s)


def throttle() -> int:
    """argv: share of the time in which the host's programs may run, period in seconds, and optionally their names.

    Never lets anything go on that another had stopped.
    """
    share, period_s, names = float(sys.argv[1]), float(sys.argv[2]), sys.argv[3:]
    held: set[int] = set()
    signal.signal(signal.SIGTERM, exit_cleanly)
    try:
        while True:
            for pid, (_parent, name, state) in _processes().items():
                if state not in "TtZX" and not name.startswith("fault:") and (not names or name in names):
                    held.add(pid)
                    send_signal(pid, signal.SIGSTOP)
            time.sleep(period_s * (1 - share))
            for pid in held:
                send_signal(pid, signal.SIGCONT)
            held.clear()
            time.sleep(period_s * share)
    finally:
        for pid in held:
            send_signal(pid, signal.SIGCONT)


def exit_cleanly(_number: int, _frame: FrameType | None) -> None:
    """Handle a signal by exiting, so that ``finally`` blocks run."""
    raise SystemExit(0)


def limit_memory() -> int:
    """argv: bytes that each program may map beyond what it has mapped. Lifts the limits when it is ended."""
    headroom = int(sys.argv[1])
    seen: set[int] = set()
    signal.signal(signal.SIGTERM, exit_cleanly)
    try:
        while True:
            for pid, (_parent, name, _state) in _processes().items():
                if pid in seen or name.startswith("fault:"):
                    continue
                with contextlib.suppress(OSError, ValueError):
                    mapped = (
                        int((Path("/proc") / str(pid) / "statm").read_text().split()[0])
                        * resource.getpagesize()
                    )
                    soft, hard = resource.prlimit(pid, resource.RLIMIT_AS)
                    if soft == resource.RLIM_INFINITY:  # else it has its parent's
                        resource.prlimit(pid, resource.RLIMIT_AS, (mapped + headroom, hard))
                    seen.add(pid)
            time.sleep(0.2)
    finally:
        for pid in _processes():
            with contextlib.suppress(OSError, ValueError):
                hard = resource.prlimit(pid, resource.RLIMIT_AS)[1]
                resource.prlimit(pid, resource.RLIMIT_AS, (hard, hard))


def time_disk() -> int:
    """argv: what (write, read), bytes at a time, least and most times, seconds. Prints how long each took, in ms.

    write: into one place of a file and fdatasync, as a server does with its log; read: past the page cache. It ends
    once it has done so for the seconds, after the least number of times.
    """
    what, size, least, most, patience_s = sys.argv[1], *map(int, sys.argv[2:5]), float(sys.argv[5])
    path = Path(f".timed-{os.getpid()}")
    block = mmap.mmap(-1, size)  # aligned, as reading past the cache wants it
    block.write(os.urandom(size))
    started = time.monotonic()
    took: list[float] = []
    try:
        path.write_bytes(block)
        file = os.open(path, os.O_RDWR | os.O_CLOEXEC | (os.O_DIRECT if what == "read" else 0))
        os.fsync(file)
        while len(took) < least or (len(took) < most and time.monotonic() - started < patience_s):
            began = time.monotonic()
            if what == "read":
                os.preadv(file, [block], 0)
            else:
                os.pwrite(file, block, 0)
                os.fdatasync(file)
            took.append((time.monotonic() - began) * 1000)
    except OSError as error:
        print(error.strerror, file=sys.stderr)
        return 1
    finally:
        path.unlink(missing_ok=True)
    print(*took)
    return 0


if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__)
