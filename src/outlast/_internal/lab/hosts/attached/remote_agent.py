"""The remote agent for an attached cluster's machines. One file, standard library only, Python 3.9 or newer.

The agent's source is sent over stdin and never written to disk. Requests and replies are JSON lines on stdin
and stdout.

The agent knows nothing about specific faults. Outlast sends it steps to run, together with the steps that
undo them, and the agent writes the undo steps to a journal first. The agent runs the undo steps on request,
when stdin closes, on SIGTERM, or when Outlast has been silent for too long (a dead man's switch). If the
agent is killed, its parent process runs the undo steps. If both processes are killed, the next agent finds
the journal.

A step has one of these forms:

    {"signal": "SIGSTOP", "to": PROCESSES}
    {"signal": "SIGKILL", "to": PROCESSES, "after_s": 3}    first waits up to 3 s for them to exit
    {"signal": "SIGKILL", "to": PROCESSES, "disarm": true}  also stops a watchdog that they had armed
    {"nft": HEX}                                         one netlink batch; see lab/net/ruleset.py
    {"nft": HEX, "owned": HEX}                           prefers "owned", whose tables vanish on agent exit
    {"run": ARGV, "timeout_s": 30, "unless": PROCESSES}  skipped if those processes are running

PROCESSES is one of the following:

- A data directory, which selects the PostgreSQL server that runs in it.
- A program name.
- ``unit NAME``, which selects the processes of a systemd service, except PostgreSQL's.
- ``server in NAME``, which selects PostgreSQL's processes in a systemd service.
- ``PROGRAM of DIRECTORY``, which selects the cluster manager instance that manages the server in that
  directory.
"""

from __future__ import annotations

import base64
import contextlib
import fcntl
import functools
import hashlib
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
LOG_BYTES = 1 << 20
_SERVER_IN = "server in "
_UNIT = "unit "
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
    """Return the name, state and parent pid of a process. Source: proc_pid_stat(5)."""
    name, _, rest = Path(f"/proc/{pid}/stat").read_text(errors="replace").partition("(")[2].rpartition(")")
    return name, rest.split()[0], int(rest.split()[1])


def _words(pid: int, file: str) -> list[str]:
    return Path(f"/proc/{pid}/{file}").read_text(errors="replace").split("\0")


def _link(pid: int | str, file: str) -> str:
    return str(Path(f"/proc/{pid}/{file}").readlink())


def _pids() -> list[int]:
    return sorted(int(entry.name) for entry in Path("/proc").iterdir() if entry.name.isdecimal())


def _unit_of(pid: int) -> str:
    """Return the name of the systemd service that a process belongs to, or "" if there is none."""
    found = re.search(r"/system\.slice/(?:[^/\n]+\.slice/)*([^/\n]+\.service)", _words(pid, "cgroup")[0])
    return found[1] if found else ""


def _open_files(pids: list[int]) -> dict[Path, str]:
    """Return the target of each open file descriptor of these processes, keyed by the descriptor's path in /proc."""
    found = {}
    for pid in pids:
        with contextlib.suppress(OSError):
            for link in Path(f"/proc/{pid}/fd").iterdir():
                with contextlib.suppress(OSError):  # the descriptor has just been closed
                    found[link] = str(link.readlink())
    return found


def running_units() -> list[str]:
    """Return the names of the systemd services that have a running process."""
    units = set()
    for pid in _pids():
        with contextlib.suppress(OSError):
            units.add(_unit_of(pid))
    return sorted(units - {""})


def listening_ports(which: str) -> list[int]:
    """Return the TCP ports on which the processes selected by ``which`` listen.

    Source: proc_net_tcp in the kernel's documentation.
    """
    opened = set(_open_files([pid for pid, _state, _parent in processes(which)]).values())
    rows = (
        line.split() for table in Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines()
    )
    listeners = (row[1] for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in opened)
    return sorted({int(local.partition(":")[2], 16) for local in listeners})


def log_sources(which: str) -> tuple[list[str], list[str]]:
    """Return the systemd services of the processes selected by ``which``, and the log files that they write to."""
    units, files = set(), set()
    pids = [pid for pid, _state, _parent in processes(which)]
    for pid in pids:
        with contextlib.suppress(OSError):
            units.add(_unit_of(pid))
    for link, path in _open_files(pids).items():
        with contextlib.suppress(OSError):
            if "log" in path.lower() and Path(path).is_file():
                flags = (link.parent.with_name("fdinfo") / link.name).read_text().split()[3]
                # A log is normally open with O_APPEND. With log_truncate_on_rotation, PostgreSQL omits that flag
                # after a rotation, so also accept a .log file that is open with O_WRONLY.
                if int(flags, 8) & (os.O_APPEND | (os.O_WRONLY if path.endswith(".log") else 0)):
                    files.add(path)
    return sorted(units - {""}), sorted(files)


def processes(which: str, doubtful: bool = False) -> list[tuple[int, str, int]]:
    """Return the pid, state and parent of each running process that ``which`` selects (see PROCESSES above).

    Processes in other pid namespaces, such as containers on this machine, are excluded.

    Args:
        doubtful: Whether to include a cluster manager that cannot be matched to a particular PostgreSQL
            server on this machine.
    """
    program, _, directory = which.partition(" of ")
    if directory and not which.startswith("/"):
        return _managers(program, directory, doubtful)
    found = []
    for pid in _pids():
        # Skip a process that has just exited or that this user may not inspect.
        with contextlib.suppress(OSError, IndexError):
            name, state, parent = _stat(pid)
            if which.startswith("/"):
                matches = name in _SERVERS and _link(pid, "cwd") == which
            elif which.startswith(_SERVER_IN):
                matches = name in _SERVERS and _unit_of(pid) == which.removeprefix(_SERVER_IN)
            elif which.startswith(_UNIT):
                matches = name not in _SERVERS and _unit_of(pid) == which.removeprefix(_UNIT)
            else:
                script = _words(pid, "cmdline")[1:3] if name.startswith("python") else []
                matches = which in (name, *(Path(word).name for word in script))
            if matches and state not in "ZX" and _link(pid, "ns/pid") == _link("self", "ns/pid"):
                found.append((pid, state, parent))
    return found


def titles(directory: str) -> list[tuple[int, int, str]]:
    """Return the pid, parent and title of each child of the PostgreSQL server in ``directory``.

    Suspended children are left out.
    """
    found = []
    for pid, state, parent in processes(directory):
        with contextlib.suppress(OSError):
            title = _words(pid, "cmdline")[0].strip()
            if state not in "Tt" and title.startswith("postgres: "):
                found.append((pid, parent, title))
    return found


def _managers(program: str, directory: str, doubtful: bool) -> list[tuple[int, str, int]]:
    """Return the processes of every instance of ``program`` that manages the server in a data directory.

    If an instance has a PostgreSQL server as its child process, it manages that server. Otherwise it manages
    the server that its configuration names. An instance that cannot be matched in either way is included only
    if the machine runs no other server, or if ``doubtful`` is set.
    """
    running = processes(program)
    parents = {pid: parent for pid, _state, parent in running}

    def first(pid: int) -> int:
        return first(parents[pid]) if parents[pid] in parents else pid

    served: dict[int, str] = {}
    is_alone = True
    for pid, _state, parent in (process for name in _SERVERS for process in processes(name)):
        with contextlib.suppress(OSError):
            own = _link(pid, "cwd")
            is_alone = is_alone and own == directory
            if parent in parents and Path(own, "PG_VERSION").exists():
                served[first(parent)] = own
    managed = {pid: served.get(pid) or _configured_directory(pid) for pid in set(map(first, parents))}
    accepted = (directory, "") if is_alone or doubtful else (directory,)
    return [process for process in running if managed[first(process[0])] in accepted]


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
    """Return the data directory of the PostgreSQL backend ``pid``, or "" if that backend is not on this machine.

    An unrelated local process could have the same pid, so the client port and system identifier must match too.
    """
    try:
        if (f"({client_port})" if client_port else "[local]") not in _words(pid, "cmdline")[0]:
            return ""
        control = Path(f"/proc/{pid}/cwd/global/pg_control").read_bytes()
    except FileNotFoundError:
        return ""
    return _link(pid, "cwd") if system_id in ("", str(struct.unpack_from("=q", control)[0])) else ""


def knock(address: str, port: int, timeout_s: float, asks: bool) -> str:
    """Probe a TCP port and return "silent", "refused", "accepted" or "answered".

    If ``asks`` is set, the probe sends a PostgreSQL SSLRequest and waits for a response. Only then can the result be
    "answered".
    """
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


def _ssh_sessions() -> list[tuple[str, int, str, int]]:
    """Return the SSH sessions that started the agent, as (client address, client port, server address, port)."""
    sessions, pid = set(), os.getpid()
    with contextlib.suppress(OSError):
        while pid > 1:  # sudo removes SSH_CONNECTION, but an ancestor process still has it
            for word in _words(pid, "environ"):
                if word.startswith("SSH_CONNECTION="):
                    peer, peer_port, own, port = re.sub(r"%\S+", "", word.partition("=")[2]).split()
                    sessions.add((peer, int(peer_port), own, int(port)))
            pid = _stat(pid)[2]
    return sorted(sessions)


def _boot_id() -> str:
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def capabilities() -> dict[str, Any]:
    """Report whether the agent has CAP_NET_ADMIN, which network namespace it is in, and its sshd's port."""
    effective = Path("/proc/self/status").read_text().partition("CapEff:")[2].split()[0]
    return {
        "net_admin": bool(int(effective, 16) >> _CAP_NET_ADMIN & 1),
        "network": _boot_id() + _link("self", "ns/net"),
        "ssh_ports": [session[3] for session in _ssh_sessions()],
    }


def _addresses() -> list[str]:
    found = re.findall(r"([\d.]+)\s+/32 host LOCAL", Path("/proc/net/fib_trie").read_text())
    with contextlib.suppress(FileNotFoundError):  # IPv6 is disabled
        for line in Path("/proc/net/if_inet6").read_text().splitlines():
            found.append(socket.inet_ntop(socket.AF_INET6, bytes.fromhex(line.split()[0])))
    return list(dict.fromkeys(found))


def _survey(source: str, **arguments: object) -> object:
    """Call the function ``survey`` of a module that Outlast has sent, such as _network_survey.py."""
    module: dict[str, Any] = {}
    exec(source, module)
    return module["survey"](**arguments)


def machine() -> dict[str, Any]:
    """Report this machine's identity, uptime and network addresses. See ``MachineState``."""
    identity, uptime_s = socket.gethostname().encode(), time.clock_gettime(time.CLOCK_BOOTTIME)
    with contextlib.suppress(OSError):
        identity += Path("/etc/machine-id").read_bytes()
    init_ticks = 0
    # A container restarts without changing the kernel's boot ID, so also use the start time of its init process.
    with contextlib.suppress(OSError):
        init_ticks = int(_words(1, "stat")[0].rpartition(")")[2].split()[19])
    routes = (line.split() for line in Path("/proc/net/route").read_text().splitlines()[1:])
    gateways = {socket.inet_ntoa(struct.pack("=I", int(route[2], 16))) for route in routes}
    return {
        "identity": hashlib.sha256(identity).hexdigest()[:16],  # machine-id(5) asks not to expose the ID
        "boot": f"{_boot_id()}-{init_ticks}",
        "uptime_s": uptime_s - init_ticks / os.sysconf("SC_CLK_TCK"),
        "addresses": _addresses(),
        "gateways": sorted(gateways - {"0.0.0.0"}),
        "sessions": _ssh_sessions(),
    }


def _unnamed_file() -> IO[bytes]:
    """Return an anonymous file for a command's output.

    The file is in memory, so that it works on a full disk. If Python lacks memfd_create, a temporary file is
    used instead.
    """
    if hasattr(os, "memfd_create"):
        return os.fdopen(os.memfd_create("output"), "w+b")
    return tempfile.TemporaryFile()


def _end_of(file: IO[bytes], most_bytes: int) -> bytes:
    file.seek(max(0, file.seek(0, os.SEEK_END) - most_bytes))
    return file.read(most_bytes)


def run(argv: list[str], timeout_s: float) -> tuple[int, str]:
    """Run a command and return its exit status and the end of its output. On timeout, kill its process group."""
    code, output = _run(argv, timeout_s, OUTPUT_BYTES)
    return code, " ".join(output.decode(errors="replace").split())


def output_of(argv: list[str], timeout_s: float) -> str:
    """Run a command and return the last LOG_BYTES of its output, in Base64. Raises OSError if the command fails."""
    code, output = _run(argv, timeout_s, LOG_BYTES)
    if code:
        raise OSError(
            f"{argv[0]} exited with status {code}: {output[-OUTPUT_BYTES:].decode(errors='replace')}"
        )
    return base64.b64encode(output).decode()


def read_log(path: str) -> tuple[float, str]:
    """Return when a file was last written, and its last LOG_BYTES in Base64."""
    with os.fdopen(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
        return os.fstat(file.fileno()).st_mtime, base64.b64encode(_end_of(file, LOG_BYTES)).decode()


def _run(argv: list[str], timeout_s: float, most_bytes: int) -> tuple[int, bytes]:
    # Use a file instead of a pipe, because a daemon that the command starts would hold a pipe open.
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
        return code, _end_of(output, most_bytes)


def _await_exit(pids: set[int], which: str, timeout_s: float) -> None:
    deadline = time.monotonic() + timeout_s
    while time.monotonic() < deadline and pids & {process[0] for process in processes(which)}:
        time.sleep(POLL_S)


def _signal(step: Step) -> None:
    name, which = step["signal"], step["to"]
    if "after_s" in step:
        _await_exit({process[0] for process in processes(which)}, which, step["after_s"])
    pids = [pid for pid, _state, _parent in processes(which, doubtful=name == "SIGCONT")]
    opened = set(_open_files(pids).values()) if step.get("disarm") else set()
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.Signals[name])
    if name == "SIGKILL":  # wait for the exit, or an undo step could mistake dying processes for running ones
        _await_exit(set(pids), which, WAIT_S)
    for device in (path for path in opened if path.startswith("/dev/watchdog")):
        # Disarm the watchdog with the "magic close" of the kernel's watchdog API. If the driver has nowayout
        # set, the machine is reset anyway.
        with (
            contextlib.suppress(OSError),
            os.fdopen(os.open(device, os.O_WRONLY | os.O_NONBLOCK), "wb") as watchdog,
        ):
            watchdog.write(b"V")


@functools.cache
def _netlink() -> socket.socket:
    """Return the netlink socket to the packet filter.

    The socket is kept open, because closing it makes the kernel remove the nftables tables that the socket owns.
    """
    return socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)


def _nft(batch: bytes) -> None:
    kernel = _netlink()
    kernel.settimeout(WAIT_S)
    while select.select([kernel], [], [], 0)[0]:
        kernel.recv(65536)  # discard errors left over from an earlier batch
    kernel.send(batch)
    # The first reply is either an error or the acknowledgement of the last message.
    code = -struct.unpack_from("=i", kernel.recv(65536), 16)[0]
    if code:
        raise OSError(f"nftables: {os.strerror(code)}")


def _take(step: Step) -> None:
    if "signal" in step:
        _signal(step)
    elif "nft" in step:
        if "owned" in step:
            with contextlib.suppress(OSError):  # Linux before 5.12 does not support owned tables
                _nft(bytes.fromhex(step["owned"]))
                return
        _nft(bytes.fromhex(step["nft"]))
    elif not (step.get("unless") and processes(step["unless"])):
        code, output = run(step["run"], step["timeout_s"])
        if code:
            raise OSError(f"{step['run'][0]} exited with status {code}: {output}")


class UndoJournal:
    """The undo steps of the active faults. Each fault has one file, which stays locked while its agent is alive."""

    def __init__(self, folders: list[str]) -> None:
        self._folders = folders
        self._open: dict[str, tuple[list[Step], int, Path]] = {}

    def do(self, key: str, steps: list[Step], undo: list[Step]) -> None:
        """Write the undo steps to the first writable directory, then run the fault's steps. Raises OSError."""
        for folder in self._folders:
            with contextlib.suppress(OSError):
                self._open[key] = (undo, *self._write(folder, undo))
                break
        else:
            raise OSError(f"cannot write the undo journal in any of {', '.join(self._folders)}")
        for step in steps:
            _take(step)

    def undo(self, key: str, only_forget: bool = False) -> bool:
        """Undo a fault and return whether it was active.

        Every step is attempted, unless ``only_forget`` is set. If any fails, the journal stays and OSError is raised.
        """
        if key not in self._open:
            return False
        steps, handle, path = self._open[key]
        errors = []
        for step in [] if only_forget else steps:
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
        """Undo every fault, newest first. A fault that cannot be undone stays in the journal for the next agent."""
        for key in reversed(list(self._open)):
            with contextlib.suppress(OSError):
                self.undo(key)

    def recover(self) -> int:
        """Undo the faults that dead agents left behind, and return how many there were.

        Raises OSError if another running agent has an active fault.
        """
        count = 0
        for path in (path for folder in self._folders for path in Path(folder).glob(JOURNAL_PREFIX + "*")):
            try:
                handle = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
            except OSError:
                continue
            about = os.fstat(handle)
            if (about.st_uid, about.st_mode, about.st_nlink) != (os.geteuid(), 0o100600, 1):
                # A journal holds commands to run, and anyone can create a file in /tmp. Trust only this user's
                # private files.
                os.close(handle)
                continue
            try:
                fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                os.close(handle)
                raise OSError("another Outlast process has an active fault on this host") from None
            try:
                steps = json.loads(os.read(handle, about.st_size))
            except ValueError:
                steps = []  # the previous agent died while writing this journal, before it ran any step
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
    """Handle requests until stdin closes or is silent for ``silence_s`` seconds, then undo every fault."""
    journal, writing = UndoJournal(folders), threading.Lock()
    changes: dict[str, Any] = {"do": journal.do, "undo": journal.undo, "recover": journal.recover}
    probes: tuple[Any, ...] = (
        *(processes, data_directory, knock, capabilities, machine, run, output_of, time.time),
        *(running_units, listening_ports, log_sources, read_log, titles),
    )
    looks = {probe.__name__: probe for probe in probes} | {"survey": _survey}
    in_order, at_once = ThreadPoolExecutor(1), ThreadPoolExecutor(16)

    def answer(number: int, op: str, arguments: dict[str, Any]) -> None:
        try:
            reply = [number, None, {**changes, **looks}[op](**arguments)]
        except Exception as error:  # noqa: BLE001 - Outlast reports it, and the dead man's switch stays armed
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
    # Serve in a child process that has its own session. If the connection is lost, the program that launched the
    # agent (such as sshd) may kill the original process, and the child must survive to undo the faults.
    if os.fork():
        if os.WIFSIGNALED(os.wait()[1]):
            UndoJournal(sys.argv[3:]).recover()
    else:
        os.setsid()
        serve(float(sys.argv[2]), sys.argv[3:])
    os._exit(0)
