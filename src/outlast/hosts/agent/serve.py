"""The program that makes something a host: starts programs, signals them, tells of their ends.

Process 1 of what it serves: of a lab or a host of namespaces, or of a container. It never restarts anything: what a
fault killed stays dead until the system under test, or the healing of the fault, starts it again. Its own end is
the end of everything below it; the kernel sees to that.
"""

from __future__ import annotations

import contextlib
import gc
import importlib
import os
import resource
import signal
import socket
import sys
import types
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NoReturn

from outlast.hosts.agent import messages, syscalls
from outlast.hosts.agent.messages import INIT_SOCKET
from outlast.hosts.agent.request_server import RequestServer, answer, log

FILES_MAX: Final = 65536
EXITS_KEPT: Final = 1024


@dataclass(frozen=True, slots=True)
class Child:
    """A process that this init started. caller: who waits for its end; keep: survives that caller."""

    name: str
    caller: socket.socket | None
    keep: bool


@dataclass(frozen=True, slots=True)
class _Start:
    """What a forked child becomes. module: argv[0] names a Python function; uid: None stays who it is."""

    name: str
    argv: Sequence[str]
    env: Mapping[str, str]
    cwd: str
    uid: int | None
    module: bool

    @classmethod
    def read(cls, message: messages.Message) -> _Start:
        """Read it from a request. Raises ValueError."""
        argv, env, uid = message["argv"], message["env"], message.get("uid")
        if not isinstance(argv, list) or not argv or not isinstance(env, dict):
            raise ValueError("the spawn request requires argv and env")
        return cls(
            str(message["name"]),
            [str(word) for word in argv],
            {str(key): str(value) for key, value in env.items()},
            str(message["cwd"]),
            uid if isinstance(uid, int) else None,
            bool(message.get("module")),
        )


class HostAgent:
    """Serve on the unix socket in folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.children: dict[int, Child] = {}
        self._exits: deque[tuple[int, int]] = deque(maxlen=EXITS_KEPT)
        """Pid and exit status of the latest processes that have ended, detached daemons included."""
        self._lifeline: int | None = None
        self.server = RequestServer(messages.listen(folder / INIT_SOCKET))
        self.server.on_disconnect = self.caller_left
        self.server.handlers = {
            "ping": lambda _message, _fds, _caller: {"pid": os.getpid()},
            "spawn": self._spawn,
            "signal": self._signal,
            "processes": lambda _message, _fds, _caller: {"processes": _with_titles(processes())},
            "exits": lambda _message, _fds, _caller: {"exits": list(self._exits)},
            "preload": self._preload,
            "release": self._release,
        }

    def serve(self, lifeline: int | None = None) -> NoReturn:
        """Serve until killed, or until the other end of lifeline (a pipe) is closed."""
        reader, writer = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        signal.set_wakeup_fd(writer, warn_on_full_buffer=False)
        signal.signal(signal.SIGCHLD, lambda _number, _frame: None)
        self.server.watch(reader, lambda: self._reap(reader))
        self._lifeline = lifeline
        if lifeline is not None:
            self.server.watch(lifeline, lambda: os._exit(0))
        self.server.serve_forever()
        raise AssertionError("the request server stopped unexpectedly")

    def fork_child(self, name: str, run: Callable[[], NoReturn]) -> int:
        """Fork a process of the lab's own that runs run. Returns its pid."""
        gc.freeze()  # keeps the collector from touching, and so copying, what is shared with the child
        pid = os.fork()
        if pid == 0:
            detach(())
            syscalls.set_process_name(name)
            run_to_exit(run)
        self.children[pid] = Child(name, None, True)
        return pid

    # requests

    def _spawn(self, message: messages.Message, fds: list[int], caller: socket.socket) -> messages.Message:
        start = _Start.read(message)
        if len(fds) != 3:
            raise ValueError(
                f"the spawn request requires stdin, stdout and stderr, got {len(fds)} file descriptors"
            )
        reader, writer = os.pipe2(os.O_CLOEXEC)
        gc.freeze()
        pid = os.fork()
        if pid == 0:
            os.close(reader)
            run_to_exit(lambda: _become(start, fds, writer))
        os.close(writer)
        with open(reader, "rb") as pipe:  # noqa: PTH123 - a descriptor, not a path
            number, _, reason = pipe.read().decode(errors="replace").partition(" ")
        if number:
            os.waitpid(pid, 0)
            raise OSError(int(number), reason)
        self.children[pid] = Child(start.name, caller, bool(message.get("keep")))
        return {"pid": pid}

    def _signal(self, message: messages.Message, _fds: list[int], _caller: socket.socket) -> messages.Message:
        number = int(str(message["signal"]))
        wanted = message.get("pids")
        pids = [int(pid) for pid in wanted] if isinstance(wanted, list) else []
        if "name" in message:
            pids += [pid for pid, child in self.children.items() if child.name == message["name"]]
        if message.get("tree"):
            pids = _with_descendants(pids)
        reached = []
        for pid in pids:
            if pid <= 1:
                continue
            try:
                os.kill(pid, number)
                reached.append(pid)
            except ProcessLookupError:
                continue
        return {"pids": reached}

    def _preload(
        self, message: messages.Message, _fds: list[int], _caller: socket.socket
    ) -> messages.Message:
        modules = message["modules"]
        if not isinstance(modules, list):
            raise ValueError("the preload request requires a list of modules")
        for module in modules:
            importlib.import_module(str(module))
        return {}

    def _release(
        self, _message: messages.Message, _fds: list[int], _caller: socket.socket
    ) -> messages.Message:
        """From now on the lab outlives the tool that made it."""
        if self._lifeline is not None:
            self.server.unwatch(self._lifeline)
            os.close(self._lifeline)
            self._lifeline = None
        return {}

    # events

    def _reap(self, reader: int) -> None:
        while True:
            try:
                if not os.read(reader, 4096):
                    break
            except BlockingIOError:
                break
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if pid == 0:
                return
            self._exits.append((pid, os.waitstatus_to_exitcode(status)))
            child = self.children.pop(pid, None)
            if child is None:
                continue  # an orphan that fell to us
            if child.keep:  # not a command that someone waits for: worth a line in the lab's log
                log(f"{child.name} (pid {pid}) exited with status {os.waitstatus_to_exitcode(status)}")
            self.child_ended(pid)
            if child.caller is not None:
                answer(child.caller, {"exit": os.waitstatus_to_exitcode(status)})

    def child_ended(self, pid: int) -> None:
        """Take note that a child has ended."""

    def caller_left(self, caller: socket.socket) -> None:
        """End what a caller has started for itself."""
        for pid, child in list(self.children.items()):
            if child.caller is not caller:
                continue
            self.children[pid] = Child(child.name, None, child.keep)
            if not child.keep:
                os.kill(pid, signal.SIGKILL)


def processes() -> list[messages.Message]:
    """Return what runs in this pid namespace: pid, parent, name and state letter of each process."""
    running: list[messages.Message] = []
    for pid in filter(str.isdecimal, os.listdir("/proc")):  # noqa: PTH208 - pathlib would triple the time of a poll
        try:
            with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:  # noqa: PTH123
                stat = file.read(128).decode(errors="replace")
        except OSError:
            continue  # it has just ended
        name, _, rest = stat.partition("(")[2].rpartition(")")
        fields = rest.split()
        running.append({"pid": int(pid), "name": name, "state": fields[0], "parent": int(fields[1])})
    return running


def _with_titles(running: list[messages.Message]) -> list[messages.Message]:
    """Add the titles of PostgreSQL's processes. Other command lines are left out: they may hold secrets."""
    for process in running:
        # The command line of a process in uninterruptible sleep may take as long to read as its disk does.
        if process["name"] in ("postgres", "postmaster") and process["state"] != "D":
            with contextlib.suppress(OSError):
                line = Path(f"/proc/{process['pid']}/cmdline").read_bytes().partition(b"\0")[0]
                if line.startswith(b"postgres: "):
                    process["title"] = line.decode(errors="replace").strip()
    return running


def _with_descendants(pids: list[int]) -> list[int]:
    """Return pids and all processes below them, parents first."""
    children: dict[int, list[int]] = {}
    for process in processes():
        children.setdefault(int(str(process["parent"])), []).append(int(str(process["pid"])))
    family = list(pids)
    for pid in family:  # grows while it is walked
        family.extend(child for child in children.get(pid, []) if child not in family)
    return family


def detach(keep: Sequence[int]) -> list[int]:
    """In a forked child: drop the parent's descriptors and signal handling, but for 0 to 2 and keep.

    Returns the descriptors kept, renumbered from 3.
    """
    signal.set_wakeup_fd(-1)
    for number in (signal.SIGCHLD, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_DFL)
    safe = [_move_up(fd, 3 + len(keep)) for fd in keep]
    kept = [3 + place for place in range(len(keep))]
    for fd, place in zip(safe, kept, strict=True):
        os.dup2(fd, place, inheritable=False)
    os.closerange(3 + len(keep), FILES_MAX if not kept else max(FILES_MAX, *kept))
    return kept


def _move_up(fd: int, least: int) -> int:
    """Return a duplicate of fd whose number is at least least, so that dup2 to a low one can't clobber it."""
    import fcntl

    return fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, least)


def _become(start: _Start, fds: list[int], failure: int) -> NoReturn:
    """In a forked child: become the program, or call the Python function that argv[0] names, without exec.

    fds: stdin, stdout and stderr; failure: a pipe that takes the errno and the words when that can't be.
    """
    argv = list(start.argv)
    stdin, stdout, stderr, pipe = detach((*fds, failure))
    try:
        os.setsid()
        for fd, place in ((stdin, 0), (stdout, 1), (stderr, 2)):
            os.dup2(fd, place, inheritable=True)
        os.chdir(start.cwd)
        if start.uid is not None:
            syscalls.become_unprivileged(start.uid)
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(max(soft, FILES_MAX), hard), hard))
        if not start.module:
            os.closerange(3, pipe)
            signal.signal(
                signal.SIGPIPE, signal.SIG_DFL
            )  # Python ignores it and wants it ignored; others do not
            os.execvpe(argv[0], argv, dict(start.env))
    except OSError as error:
        os.write(pipe, f"{error.errno} {argv[0]}: {error.strerror}".encode())
        os._exit(127)
    syscalls.set_process_name(start.name)  # before whoever asked for it hears that it runs
    os.closerange(3, pipe + 1)
    os.environ.clear()
    os.environ.update(start.env)
    sys.argv = argv
    # Patroni starts PostgreSQL through multiprocessing's spawn, which would import the lab's own main module first.
    sys.modules["__main__"] = types.ModuleType("__main__")
    sys.stdin, sys.stdout, sys.stderr = open(0), open(1, "w", buffering=1), open(2, "w", buffering=1)  # noqa: SIM115
    package, _, function = argv[0].partition(":")
    sys.exit(getattr(importlib.import_module(package), function)())


def run_to_exit(run: Callable[[], NoReturn]) -> NoReturn:
    """Run a forked child's work and end the process, never returning into the parent's code."""
    code = 70
    try:
        run()
    except SystemExit as stop:
        code = stop.code if isinstance(stop.code, int) else int(stop.code is not None)
    except BaseException:  # noqa: BLE001 - the child must end here, whatever happened
        import traceback

        traceback.print_exc()
    finally:
        try:
            sys.stdout.flush()
            sys.stderr.flush()
        finally:
            os._exit(code)
    raise AssertionError("unreachable")
