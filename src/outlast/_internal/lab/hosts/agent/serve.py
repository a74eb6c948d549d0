"""The host agent: it starts programs, signals them and reports their exits.

The agent runs as PID 1 of a namespace lab, of each host in such a lab, or of a container. It never restarts anything: a
process that a fault killed stays dead until the system under test, or the healing of the fault, starts it again. When
the agent exits, the kernel kills every other process in its pid namespace.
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

from outlast._internal.base.gc_pause import pause_gc
from outlast._internal.lab.hosts.agent import messages, syscalls
from outlast._internal.lab.hosts.agent.messages import INIT_SOCKET
from outlast._internal.lab.hosts.agent.request_server import RequestServer, answer, log

FILES_MAX: Final = 65536
EXITS_KEPT: Final = 1024


@dataclass(frozen=True, slots=True)
class Child:
    """A process that the agent started.

    Attributes:
        caller: The connection to notify when the process exits, if any.
        keep: Whether the process keeps running after the caller disconnects.
    """

    name: str
    caller: socket.socket | None
    keep: bool


@dataclass(frozen=True, slots=True)
class _Start:
    """The parameters of a spawn request.

    Attributes:
        uid: The user to run as, or None to keep the agent's user.
        module: Whether ``argv[0]`` names a Python function instead of an executable.
    """

    name: str
    argv: Sequence[str]
    env: Mapping[str, str]
    cwd: str
    uid: int | None
    module: bool
    coarse_timers: bool

    @classmethod
    def read(cls, message: messages.Message) -> _Start:
        """Parse a spawn request. Raises ValueError."""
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
            bool(message.get("coarse_timers")),
        )


class HostAgent:
    """The agent of one host or lab. It takes requests on a Unix socket in ``folder``."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.children: dict[int, Child] = {}
        self._exits: deque[tuple[int, int]] = deque(maxlen=EXITS_KEPT)
        """The pid and exit status of the most recently exited processes, including detached daemons."""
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
        """Handle requests until killed, or until the write end of the ``lifeline`` pipe is closed."""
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
        """Fork one of the lab's helper processes, which calls ``run``. Return its pid."""
        gc.freeze()  # stop the garbage collector from touching, and so copying, pages shared with the child
        pid = os.fork()
        if pid == 0:
            detach(())
            syscalls.set_process_name(name)
            run_to_exit(run)
        self.children[pid] = Child(name, None, True)
        return pid

    # Request handlers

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
        with pause_gc():
            for module in modules:
                importlib.import_module(str(module))
            gc.freeze()
        return {}

    def _release(
        self, _message: messages.Message, _fds: list[int], _caller: socket.socket
    ) -> messages.Message:
        """Let the lab outlive the process that created it.

        The agent normally exits when the creating process closes a pipe, the lifeline. This stops watching that pipe.
        """
        if self._lifeline is not None:
            self.server.unwatch(self._lifeline)
            os.close(self._lifeline)
            self._lifeline = None
        return {}

    # Handlers for child exits and client disconnects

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
                continue  # an orphan that was reparented to this process
            if child.keep:  # log long-running programs only, not one-off commands
                log(f"{child.name} (pid {pid}) exited with status {os.waitstatus_to_exitcode(status)}")
            self.child_ended(pid)
            if child.caller is not None:
                answer(child.caller, {"exit": os.waitstatus_to_exitcode(status)})

    def child_ended(self, pid: int) -> None:
        """Handle the exit of a child process. Subclasses may override this."""

    def caller_left(self, caller: socket.socket) -> None:
        """Kill the programs that a disconnected caller started, except those marked ``keep``."""
        for pid, child in list(self.children.items()):
            if child.caller is not caller:
                continue
            self.children[pid] = Child(child.name, None, child.keep)
            if not child.keep:
                os.kill(pid, signal.SIGKILL)


def processes() -> list[messages.Message]:
    """Return the pid, parent, name and state letter of each process in this pid namespace."""
    running: list[messages.Message] = []
    for pid in filter(str.isdecimal, os.listdir("/proc")):  # noqa: PTH208 - pathlib would triple the time of a poll
        try:
            stat = _start_of(f"/proc/{pid}/stat")
        except OSError:
            continue  # the process has just exited
        name, _, rest = stat.partition("(")[2].rpartition(")")
        fields = rest.split()
        running.append({"pid": int(pid), "name": name, "state": fields[0], "parent": int(fields[1])})
    return running


def _start_of(path: str) -> str:
    """Return the start of a file in /proc. A file object would cost more than the read itself."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        return os.read(descriptor, 1024).decode(errors="replace")
    finally:
        os.close(descriptor)


def _with_titles(running: list[messages.Message]) -> list[messages.Message]:
    """Add the titles of PostgreSQL processes. Other command lines are omitted, because they may contain secrets."""
    for process in running:
        # Reading the command line of a process in uninterruptible sleep can block until its disk responds.
        if process["name"] in ("postgres", "postmaster") and process["state"] != "D":
            with contextlib.suppress(OSError):
                line = _start_of(f"/proc/{process['pid']}/cmdline").partition("\0")[0]
                if line.startswith("postgres: "):
                    process["title"] = line.strip()
    return running


def _with_descendants(pids: list[int]) -> list[int]:
    """Return these pids and all their descendants, parents first."""
    children: dict[int, list[int]] = {}
    for process in processes():
        children.setdefault(int(str(process["parent"])), []).append(int(str(process["pid"])))
    family = list(pids)
    for pid in family:  # the loop appends children as it goes
        family.extend(child for child in children.get(pid, []) if child not in family)
    return family


def detach(keep: Sequence[int]) -> list[int]:
    """In a forked child, reset signal handling and close all inherited descriptors except 0 to 2 and ``keep``.

    Returns the descriptors in ``keep``, renumbered from 3.
    """
    signal.set_wakeup_fd(-1)
    for number in (signal.SIGALRM, signal.SIGCHLD, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_DFL)
    safe = [_move_up(fd, 3 + len(keep)) for fd in keep]
    kept = [3 + place for place in range(len(keep))]
    for fd, place in zip(safe, kept, strict=True):
        os.dup2(fd, place, inheritable=False)
    os.closerange(3 + len(keep), FILES_MAX if not kept else max(FILES_MAX, *kept))
    return kept


def _move_up(fd: int, least: int) -> int:
    """Duplicate ``fd`` to a number of at least ``least``, so that a dup2 to a lower number cannot overwrite it."""
    import fcntl

    return fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, least)


def _become(start: _Start, fds: list[int], failure: int) -> NoReturn:
    """In a forked child, execute the program, or call the Python function that ``argv[0]`` names without an exec.

    Args:
        fds: The program's stdin, stdout and stderr.
        failure: A pipe that receives the errno and the error message if the program cannot be started.
    """
    argv = list(start.argv)
    stdin, stdout, stderr, pipe = detach((*fds, failure))
    try:
        os.setsid()
        for fd, place in ((stdin, 0), (stdout, 1), (stderr, 2)):
            os.dup2(fd, place, inheritable=True)
        os.chdir(start.cwd)
        if start.coarse_timers:
            syscalls.coarsen_timers()
        if start.uid is not None:
            syscalls.become_unprivileged(start.uid)
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(max(soft, FILES_MAX), hard), hard))
        if not start.module:
            os.closerange(3, pipe)
            # Python ignores SIGPIPE, but other programs expect the default action.
            signal.signal(signal.SIGPIPE, signal.SIG_DFL)
            os.execvpe(argv[0], argv, dict(start.env))
    except OSError as error:
        os.write(pipe, f"{error.errno} {argv[0]}: {error.strerror}".encode())
        os._exit(127)
    # Set the name first, because closing the pipe tells the agent that the program has started.
    syscalls.set_process_name(start.name)
    os.closerange(3, pipe + 1)
    os.environ.clear()
    os.environ.update(start.env)
    sys.argv = argv
    # Hide the lab's main module. Patroni starts PostgreSQL with multiprocessing's spawn method, which imports the
    # parent's ``__main__`` in the new process.
    sys.modules["__main__"] = types.ModuleType("__main__")
    sys.stdin, sys.stdout, sys.stderr = open(0), open(1, "w", buffering=1), open(2, "w", buffering=1)  # noqa: SIM115
    package, _, function = argv[0].partition(":")
    sys.exit(getattr(importlib.import_module(package), function)())


def run_to_exit(run: Callable[[], NoReturn]) -> NoReturn:
    """Call ``run`` in a forked child and then exit, so that the child never returns into the parent's code."""
    code = 70
    try:
        run()
    except SystemExit as stop:
        code = stop.code if isinstance(stop.code, int) else int(stop.code is not None)
    except BaseException:  # noqa: BLE001 - the child must exit here, whatever happened
        import traceback

        traceback.print_exc()
    finally:
        try:
            sys.stdout.flush()
            sys.stderr.flush()
        finally:
            os._exit(code)
    raise AssertionError("unreachable")
