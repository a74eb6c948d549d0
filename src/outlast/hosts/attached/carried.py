"""The agent for machines that are not ours. One file, standard library only, Python 3.9 or newer.

It arrives over stdin, is never written to disk, and speaks JSON lines over stdin and stdout. It knows no faults: the
tool sends steps to take together with the steps that undo them. The agent journals the undo steps first, and takes them
when it is told to, when stdin closes, on SIGTERM, or when the tool has been silent for too long: the dead man's switch.
If the agent itself is killed, its parent process takes them; if both are, the next agent finds the journal.

    {"signal": "SIGSTOP", "to": PROCESSES}
    {"nft": HEX}                                                 one netlink batch, see net/ruleset.py
    {"nft": HEX, "owned": HEX}                                   the same, but tables that end with the agent come first
    {"run": ARGV, "timeout_s": 30, "unless": PROCESSES}          skipped while those processes run

PROCESSES is a data directory for the PostgreSQL server that works in it, a program's name, or ``PROGRAM of DIRECTORY``
for the instance of a manager that runs that server.
"""

from __future__ import annotations

import contextlib
import fcntl
import functools
import json
import os
import re
import select
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import IO, Any

GREETING = "outlast-agent 1"
JOURNAL_PREFIX = "outlast-undo-"
WAIT_S = 5.0
POLL_S = 0.01
OUTPUT_BYTES = 400
_NETLINK_NETFILTER = 12
_CAP_NET_ADMIN = 12
_SSL_REQUEST = struct.pack(">II", 8, 80877103)  # any PostgreSQL server answers it with one byte
_SERVERS = ("postgres", "postmaster")
_CONFIG_BYTES = 1 << 20
_DATA_DIRECTORY = re.compile(
    r"""(?im)^[^#\n]*?(?:data_dir["']?[ \t]*[:=]|--pgdata[=\n])[ \t]*["']?([^"'\n#,}]+)"""
)

Step = dict[str, Any]


def _stat(pid: int) -> tuple[str, str, int]:
    """Return name, state and parent of a process. Source: proc_pid_stat(5)."""
    name, _, rest = Path(f"/proc/{pid}/stat").read_text(errors="replace").partition("(")[2].rpartition(")")
    return name, rest.split()[0], int(rest.split()[1])


def _words(pid: int, file: str) -> list[str]:
    return Path(f"/proc/{pid}/{file}").read_text(errors="replace").split("\0")


def _link(pid: int | str, file: str) -> str:
    return str(Path(f"/proc/{pid}/{file}").readlink())


def processes(which: str, doubtful: bool = False) -> list[tuple[int, str, int]]:
    """Return pid, state and parent of the living PROCESSES; those of containers on this machine are left out.

    doubtful: include a manager that may as well belong to another server of this machine.
    """
    program, _, directory = which.partition(" of ")
    if directory and not which.startswith("/"):
        return _managers(program, directory, doubtful)
    found = []
    for pid in sorted(int(entry.name) for entry in Path("/proc").iterdir() if entry.name.isdecimal()):
        with contextlib.suppress(OSError, IndexError):  # it has just ended, or is another user's
            name, state, parent = _stat(pid)
            if which.startswith("/"):
                matches = name in _SERVERS and _link(pid, "cwd") == which
            else:
                script = _words(pid, "cmdline")[1:3] if name.startswith("python") else []
                matches = which in (name, *(Path(word).name for word in script))
            if matches and state not in "ZX" and _link(pid, "ns/pid") == _link("self", "ns/pid"):
                found.append((pid, state, parent))
    return found


def _managers(program: str, directory: str, doubtful: bool) -> list[tuple[int, str, int]]:
    """Return the processes of the instances of a program that manage the server in a data directory.

    An instance manages the server that is its child, else the one that its configuration names. If it shows neither,
    it counts only on a machine without other servers.
    """
    running = processes(program)
    parents = {pid: parent for pid, _state, parent in running}

    def first(pid: int) -> int:
        return first(parents[pid]) if parents[pid] in parents else pid

    served: dict[int, str] = {}
    is_alone = True
    for pid, _state, parent in (one for name in _SERVERS for one in processes(name)):
        with contextlib.suppress(OSError):
            own = _link(pid, "cwd")
            is_alone = is_alone and own == directory
            if parent in parents and Path(own, "PG_VERSION").exists():
                served[first(parent)] = own
    managed = {pid: served.get(pid) or _configured_directory(pid) for pid in set(map(first, parents))}
    accepted = (directory, "") if is_alone or doubtful else (directory,)
    return [one for one in running if managed[first(one[0])] in accepted]


def _configured_directory(pid: int) -> str:
    """Return the data directory in a process's arguments, environment or configuration files, or ""."""
    with contextlib.suppress(OSError):
        words, folder = _words(pid, "cmdline"), Path(_link(pid, "cwd"))
        texts = ["\n".join(words), "\n".join(_words(pid, "environ"))]
        for path in (folder / word for word in words[1:] if word):
            with contextlib.suppress(OSError):
                for file in sorted(path.glob("*.y*ml"), reverse=True) if path.is_dir() else [path]:
                    if file.is_file() and file.stat().st_size < _CONFIG_BYTES:
                        texts.append(file.read_text(errors="replace"))
        for match in (match for text in texts for match in _DATA_DIRECTORY.finditer(text)):
            if (named := folder / match[1].strip()).is_dir():
                return str(named.resolve())
    return ""


def data_directory(pid: int, client_port: int | None, system_id: str) -> str:
    """Return the data directory of a backend that the tool is connected to, "" when that is not on this machine."""
    try:
        if (f"({client_port})" if client_port else "[local]") not in _words(pid, "cmdline")[0]:
            return ""
        control = Path(f"/proc/{pid}/cwd/global/pg_control").read_bytes()
    except FileNotFoundError:
        return ""
    return _link(pid, "cwd") if system_id in ("", str(struct.unpack_from("=q", control)[0])) else ""


def knock(address: str, port: int, timeout_s: float, asks: bool) -> str:
    """Return how a TCP port reacts: silent, refused, accepted or, if a PostgreSQL server is asked, answered."""
    reached = "silent"
    try:
        with socket.create_connection((address, port), timeout_s) as connection:
            reached = "accepted"
            if asks:
                connection.sendall(_SSL_REQUEST)
                connection.recv(1)
                reached = "answered"
    except ConnectionRefusedError:
        return "refused"
    except OSError:
        pass
    return reached


def capabilities() -> dict[str, Any]:
    """Return whether packets can be filtered here, which network stack this is, and the port of our sshd."""
    effective = Path("/proc/self/status").read_text().partition("CapEff:")[2].split()[0]
    ssh_ports, pid = [], os.getpid()
    with contextlib.suppress(OSError):
        while pid > 1:  # sudo has removed the variable, but its caller has it
            named = (word for word in _words(pid, "environ") if word.startswith("SSH_CONNECTION="))
            ssh_ports += [int(word.split()[3]) for word in named]
            pid = _stat(pid)[2]
    return {
        "net_admin": bool(int(effective, 16) >> _CAP_NET_ADMIN & 1),
        "network": Path("/proc/sys/kernel/random/boot_id").read_text().strip() + _link("self", "ns/net"),
        "ssh_ports": ssh_ports,
    }


def _unnamed_file() -> IO[bytes]:
    """Return a file in memory, which works on a full disk; a temporary one where Python lacks memfd_create."""
    if hasattr(os, "memfd_create"):
        return os.fdopen(os.memfd_create("output"), "w+b")
    return tempfile.TemporaryFile()


def run(argv: list[str], timeout_s: float) -> tuple[int, str]:
    """Return a command's exit status and the end of its output. At the time-out its process group is killed."""
    # Not a pipe: a daemon that the command starts would hold it open.
    with _unnamed_file() as output:
        child = subprocess.Popen(
            argv, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
        )
        try:
            code = child.wait(timeout_s)
        except subprocess.TimeoutExpired:
            os.killpg(child.pid, signal.SIGKILL)
            child.wait()
            raise OSError(f"{argv[0]} timed out after {timeout_s:g} s") from None
        output.seek(max(0, output.seek(0, os.SEEK_END) - OUTPUT_BYTES))
        return code, " ".join(output.read().decode(errors="replace").split())


def _signal(name: str, which: str) -> None:
    pids = {pid for pid, _state, _parent in processes(which, doubtful=name == "SIGCONT")}
    for pid in sorted(pids):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.Signals[name])
    # An undo step must not take a dying process for a running one.
    deadline = time.monotonic() + WAIT_S
    while name == "SIGKILL" and time.monotonic() < deadline and pids & {one[0] for one in processes(which)}:
        time.sleep(POLL_S)


@functools.cache
def _netlink() -> socket.socket:
    """Return the socket to the packet filter. It stays open, since the kernel removes the tables that it owns."""
    return socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)


def _nft(batch: bytes) -> None:
    kernel = _netlink()
    kernel.settimeout(WAIT_S)
    while select.select([kernel], [], [], 0)[0]:
        kernel.recv(65536)  # further errors of an earlier batch
    kernel.send(batch)
    # The first answer is an error, or the acknowledgement of the last message.
    code = -struct.unpack_from("=i", kernel.recv(65536), 16)[0]
    if code:
        raise OSError(f"nftables: {os.strerror(code)}")


def _take(step: Step) -> None:
    if "signal" in step:
        _signal(step["signal"], step["to"])
    elif "nft" in step:
        if "owned" in step:
            with contextlib.suppress(OSError):  # Linux before 5.12 has no such tables
                _nft(bytes.fromhex(step["owned"]))
                return
        _nft(bytes.fromhex(step["nft"]))
    elif not (step.get("unless") and processes(step["unless"])):
        code, output = run(step["run"], step["timeout_s"])
        if code:
            raise OSError(f"{step['run'][0]} exited with status {code}: {output}")


class UndoJournal:
    """What is to be undone: one file for each fault, locked for as long as its agent lives."""

    def __init__(self, folders: list[str]) -> None:
        self._folders = folders
        self._open: dict[str, tuple[list[Step], int, Path]] = {}

    def do(self, key: str, steps: list[Step], undo: list[Step]) -> None:
        """Journal the undo steps in the first folder that takes them, then take the steps. Raises OSError."""
        for folder in self._folders:
            with contextlib.suppress(OSError):
                self._open[key] = (undo, *self._write(folder, undo))
                break
        else:
            raise OSError(f"cannot write the undo journal in any of {', '.join(self._folders)}")
        for step in steps:
            _take(step)

    def undo(self, key: str) -> bool:
        """Undo a fault and return whether it was in force. Every step is tried; if one fails, the journal stays."""
        if key not in self._open:
            return False
        steps, handle, path = self._open[key]
        errors = []
        for step in steps:
            try:
                _take(step)
            except OSError as error:
                errors.append(str(error))
        if errors:
            raise OSError(f"{'; '.join(errors)} (journal: {path})")
        path.unlink(missing_ok=True)
        os.close(handle)
        del self._open[key]
        return True

    def undo_all(self) -> None:
        """Undo every fault, the newest first. What fails stays in the journal for the next agent."""
        for key in reversed(list(self._open)):
            with contextlib.suppress(OSError):
                self.undo(key)

    def recover(self) -> int:
        """Undo what dead agents left and return how many faults that were. Raises OSError while another has one."""
        count = 0
        for path in (path for folder in self._folders for path in Path(folder).glob(JOURNAL_PREFIX + "*")):
            try:
                handle = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
            except OSError:
                continue
            about = os.fstat(handle)
            if (about.st_uid, about.st_mode, about.st_nlink) != (os.geteuid(), 0o100600, 1):
                os.close(handle)  # anybody can put a file into /tmp, and a journal holds commands
                continue
            try:
                fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                os.close(handle)
                raise OSError("another Outlast process has an active fault on this host") from None
            try:
                steps = json.loads(os.read(handle, about.st_size))
            except ValueError:
                steps = []  # its agent died while writing, before it did anything
            self._open[path.name] = (steps, handle, path)
            count += self.undo(path.name)
        return count

    def _write(self, folder: str, undo: list[Step]) -> tuple[int, Path]:
        handle, name = tempfile.mkstemp(prefix=JOURNAL_PREFIX, dir=folder)
        try:
            fcntl.flock(handle, fcntl.LOCK_EX)
            Path(name).write_text(json.dumps(undo))
            os.fsync(handle)
        except OSError:
            Path(name).unlink()
            os.close(handle)
            raise
        return handle, Path(name)


def serve(silence_s: float, folders: list[str]) -> None:
    """Answer requests until stdin closes or has been silent for silence_s seconds, then undo everything."""
    journal, writing = UndoJournal(folders), threading.Lock()
    changes: dict[str, Any] = {"do": journal.do, "undo": journal.undo, "recover": journal.recover}
    looks: dict[str, Any] = {
        one.__name__: one for one in (processes, data_directory, knock, capabilities, run, time.time)
    }
    in_order, at_once = ThreadPoolExecutor(1), ThreadPoolExecutor(16)

    def answer(number: int, op: str, arguments: dict[str, Any]) -> None:
        try:
            reply = [number, None, {**changes, **looks}[op](**arguments)]
        except Exception as error:  # noqa: BLE001 - the tool reports it, and the switch stays armed
            reply = [number, str(error) or repr(error), None]
        with writing, contextlib.suppress(OSError):
            print(json.dumps(reply), flush=True)

    signalled, wakeup = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    signal.set_wakeup_fd(wakeup)
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, lambda _number, _frame: None)
    print("\n" + GREETING, flush=True)
    pending = b""
    try:
        while select.select([0, signalled], [], [], silence_s)[0] == [0] and (received := os.read(0, 65536)):
            *lines, pending = (pending + received).split(b"\n")
            for request in map(json.loads, filter(None, lines)):  # an empty line is a heartbeat
                (in_order if request[1] in changes else at_once).submit(answer, *request)
    finally:
        in_order.shutdown(cancel_futures=True)
        journal.undo_all()


if __name__ == "__main__":
    # A transport may kill what it started when it loses the connection; the child survives that.
    if os.fork():
        if os.WIFSIGNALED(os.wait()[1]):
            UndoJournal(sys.argv[3:]).recover()
    else:
        os.setsid()
        serve(float(sys.argv[2]), sys.argv[3:])
    os._exit(0)
