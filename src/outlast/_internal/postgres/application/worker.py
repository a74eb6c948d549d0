"""Runs the processes of the user's application on the host from which clients connect.

    python -m outlast._internal.postgres.application.worker CONFIG.json [--setup]

The application's environment, set-up and other processes arrive in a private file beside CONFIG.json, which the
variable ``OUTLAST_APPLICATION`` names. That file holds secrets, so the worker deletes it. With ``--setup``, the process
starts the sidecars and runs the set-up. If there are sidecars, it then stays beside the application's own worker, until
it gets SIGTERM.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final, TypedDict

from outlast._internal.base.files import write_atomic
from outlast._internal.base.secrets.hiding import StatedSecret
from outlast._internal.base.wording import joined
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.lab.hosts import outside_sockets
from outlast._internal.lab.hosts.agent import syscalls
from outlast._internal.lab.net.rtnetlink import RtNetlink
from outlast._internal.lab.net.ruleset import hardware_address
from outlast._internal.postgres.application import http_settings, private_directory, sidecars
from outlast._internal.postgres.application.http_client import HttpClient, HttpStart
from outlast._internal.postgres.application.http_exchange import is_listening
from outlast._internal.postgres.application.http_settings import Request
from outlast._internal.postgres.application.process_samples import sampling_processes
from outlast._internal.postgres.application.settings import Sidecar
from outlast._internal.postgres.application.worker_reports import REPORTS_SUFFIX, WorkerReport
from outlast._internal.postgres.clients.connection_probe import probing_connections
from outlast._internal.postgres.clients.own_program import CLIENTS, POLL_S, ProgramWorker
from outlast._internal.postgres.clients.process_marks import mark_of, marking
from outlast._internal.results.history.heartbeat import Heartbeat, handle_signals
from outlast._internal.results.history.programs import LOAD_SCRIPT
from outlast._internal.results.history.rehearsal import StageName

VARIABLE: Final = "OUTLAST_APPLICATION"
HOSTS_FILE: Final = "application-hosts"
DRAIN_SUFFIX: Final = ".drain"
SAMPLES_SUFFIX: Final = ".samples"
RESPONSES_SUFFIX: Final = ".responses"
"""The suffixes of three files beside the worker's configuration.

The drain file tells the worker to stop the requests, and also the main process once the file has any content. The
worker writes its samples of the application's processes to the second, and the traits of its responses to the third.
"""
PREPARED_SUFFIX: Final = ".prepared"
"""The suffix of the file in which a ``--setup`` process that stays writes its PID, once the set-up has succeeded."""


def pause_file(file: Path, key: int) -> Path:
    """Return the file, beside another of the worker's, that pauses a request or the load script while it exists."""
    return file.with_suffix(f".pause{key}")


class Application(TypedDict):
    """The commands and settings that the worker runs.

    ``runtime`` is what the lab's hosts run on ("netns" or "docker"), or "" outside a lab.
    """

    env: dict[str, str]
    file_secrets: list[str]
    stated_variables: list[str]
    sidecars: dict[str, list[Any]]
    start_timeout_s: float
    setup: list[list[str]]
    processes: dict[str, list[str]]
    wait_for_port: int
    restart: bool
    runtime: str
    silent_addresses: list[str]
    private_directory: bool
    login: list[list[Any]]
    http: list[list[Any]]
    http_rate_per_s: float
    http_timeout_s: float
    describes_responses: bool


def _read_application(file: Path, *, is_last_reader: bool) -> Application:
    path = file.with_name(os.environ.pop(VARIABLE))
    application: Application = json.loads(path.read_text())
    if is_last_reader:
        path.unlink()
    return application


def _copy_hosts() -> None:
    with Path("/etc/hosts").open("r+b") as file:
        file.write(Path(HOSTS_FILE).read_bytes())
        file.truncate()


def _follow_hosts() -> None:
    while True:
        time.sleep(POLL_S)
        _copy_hosts()


def _prepare_host(config: WorkerConfig, env: dict[str, str], runtime: str) -> None:
    """Give the application its /etc/hosts, and let it write to its directory and to the user's caches."""
    if runtime == "docker":  # a container cannot mount, but its /etc/hosts is private and can be overwritten
        _copy_hosts()
        threading.Thread(target=_follow_hosts, daemon=True).start()
    else:
        syscalls.unshare(syscalls.CLONE_NEWNS)
        syscalls.mount("none", "/", None, syscalls.MS_REC | syscalls.MS_PRIVATE)
        syscalls.mount(HOSTS_FILE, "/etc/hosts", None, syscalls.MS_BIND)
        for folder in {config.folder, env.get("HOME", "/")} - {"/"}:
            # This fails if the directory is not visible in the lab, or is read-only outside the lab too.
            with contextlib.suppress(OSError):
                syscalls.mount(folder, folder, None, syscalls.MS_BIND | syscalls.MS_REC)
                syscalls.set_read_only(folder, False, recursive=False)


def _join_mounts(pid: int) -> None:
    """Share the private directory of the sidecars. Two overlays cannot use the same store at once."""
    directory = Path.cwd()
    with Path(f"/proc/{pid}/ns/mnt").open("rb") as namespace:
        syscalls.unshare(syscalls.CLONE_NEWNS)  # setns refuses a thread that shares its working directory
        syscalls.setns(namespace.fileno(), syscalls.CLONE_NEWNS)
    os.chdir(directory)


def _drop_unwritable(env: dict[str, str], stated: list[str]) -> None:
    for name in ("HOME", "TMPDIR", "XDG_RUNTIME_DIR"):
        if name in env and name not in stated and not os.access(env[name], os.W_OK):
            del env[name]


def _keep_silent(addresses: list[str]) -> None:
    """Pin the ARP entries of these hosts, so that connections to a dead host hang instead of failing quickly.

    This matches a cloud network, where the router does not report a dead host either.
    """
    with contextlib.closing(RtNetlink()) as netlink:
        for address in addresses:
            netlink.pin_neighbour(socket.if_nametoindex("eth0"), address, hardware_address(address))


def _set_up(commands: list[list[str]], folder: str, env: dict[str, str]) -> int:
    for argv in commands:
        try:
            if code := subprocess.call(argv, cwd=folder, env=env):
                return code
        except OSError as error:
            print(f"{argv[0]}: {error.strerror}")
            return 127
    return 0


def _worker_name(config: WorkerConfig, index: int) -> str:
    return f"{config.name}-{index}" if index else config.name


def _preparation_mark(config: WorkerConfig, sidecar: str = "") -> int:
    """Return the mark of a sidecar's processes, or of the set-up's."""
    return mark_of(config.ops_folder, config.name, sidecar)


def _prepare(config: WorkerConfig, file: Path, application: Application, env: dict[str, str]) -> int:
    """Start the sidecars and run the set-up. Then keep the sidecars running until SIGTERM."""
    reports, started = file.with_suffix(REPORTS_SUFFIX), []
    with contextlib.ExitStack() as running:
        try:
            for number, (name, fields) in enumerate(application["sidecars"].items()):
                mark = _preparation_mark(config, name)
                sidecar = sidecars.running(number, name, Sidecar(*fields), config.folder, env, mark)
                started.append(running.enter_context(sidecar))
                place = started[-1].wait_until_ready(application["start_timeout_s"])
                WorkerReport(StageName.SIDECARS, f"{name} listens on {place}").append_to(reports)
            with marking(_preparation_mark(config)):
                if code := _set_up(application["setup"], config.folder, env):
                    return code
            if started:
                signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
                write_atomic(file.with_suffix(PREPARED_SUFFIX), str(os.getpid()))
            while started:
                for each in started:
                    each.check_running()
                time.sleep(POLL_S)
        except sidecars.SidecarError as error:
            WorkerReport(StageName.SIDECARS, str(error), has_failed=True).append_to(reports)
            return 1
    return 0


@contextlib.contextmanager
def _sending_requests(
    config: WorkerConfig, file: Path, application: Application, env: dict[str, str], secrets: list[str]
) -> Iterator[None]:
    """Send the drill's HTTP requests during the block.

    The history records them as the operations of one more process of the application.
    """
    if not application["http"]:
        yield
        return

    def report(step: WorkerReport) -> None:
        secrets.extend(step.secrets)
        step.append_to(file.with_suffix(REPORTS_SUFFIX))

    index = 1 + len(application["processes"])
    client = HttpClient(
        replace(
            config, name=_worker_name(config, index), first_process=config.first_process + index * CLIENTS
        ),
        [Request(*fields) for fields in application["http"]],
        application["http_rate_per_s"],
        application["http_timeout_s"],
        env,
        file.with_suffix(RESPONSES_SUFFIX) if application["describes_responses"] else None,
        HttpStart(
            [Request(*fields) for fields in application["login"]],
            report,
            bool(application["runtime"]),
            lambda key: pause_file(file, key).exists(),
        ),
    )
    with ThreadPoolExecutor(1) as thread:
        thread.submit(client.run)
        try:
            yield
        finally:
            client.stop()


def _suspend(worker: ProgramWorker, is_paused: Callable[[], bool]) -> None:
    """Keep a load script's processes stopped for as long as the pause lasts."""
    if group := worker.session:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(group, signal.SIGSTOP)
            while is_paused():
                time.sleep(POLL_S)
            os.killpg(group, signal.SIGCONT)


def _refuse_background(file: Path, worker: ProgramWorker, executables: set[str], exited_ns: int) -> None:
    """Report a command that has only started its work. Outlast could neither restart that work nor stop it."""
    command = f"the process {worker.label}" if worker.label else "the main command"
    text = (
        f"{command} exited, but left {joined(sorted(executables))} running. "
        "Keep it in the foreground, as with supervisord -n or pm2-runtime. After a shell's &, add wait"
    )
    may_finish = not (worker.label or worker.restarts)
    report = WorkerReport(
        StageName.PROGRAM, text, has_failed=True, finished_ns=exited_ns if may_finish else 0
    )
    report.append_to(file.with_suffix(REPORTS_SUFFIX))


def _run(config: WorkerConfig, file: Path, application: Application, env: dict[str, str]) -> None:
    """Run all processes until SIGTERM. The main one starts last and stops first, because it may use the others."""
    stopped = threading.Event()
    handle_signals(config.ops_folder, f"load worker {config.name}", stopped.set)
    workers: list[ProgramWorker] = []
    secrets = http_settings.secrets([Request(*fields) for fields in application["login"]], env)
    secrets += map(StatedSecret, application["file_secrets"])
    for index, (label, argv) in enumerate([("", list(config.argv)), *application["processes"].items()]):
        name = _worker_name(config, index)
        first = config.first_process + index * CLIENTS
        worker = WORKLOADS[config.workload].worker(
            replace(
                config, name=name, argv=argv, first_process=first, probe_dsns=(), drain_s=config.drain_s / 2
            )
        )
        assert isinstance(worker, ProgramWorker)
        worker.env, worker.label, worker.secrets = env, label, secrets
        worker.restarts |= application["restart"]
        worker.on_background = partial(_refuse_background, file, worker)
        workers.append(worker)

    drain, pause = file.with_suffix(DRAIN_SUFFIX), pause_file(file, LOAD_SCRIPT)
    with probing_connections(config), ThreadPoolExecutor(len(workers)) as threads:
        running = [threads.submit(worker.run) for worker in workers[1:]]
        if port := application["wait_for_port"]:
            print(f"outlast: waiting for port {port}", flush=True)
            while not stopped.is_set() and not is_listening(("localhost", port)):
                time.sleep(POLL_S)
        if not stopped.is_set():
            running.append(threads.submit(workers[0].run))
            # Python runs signal handlers in this thread. A signal that is delivered to another thread would not
            # interrupt a blocking wait here, so these loops poll.
            with _sending_requests(config, file, application, env, secrets):
                while not stopped.is_set() and not drain.exists():
                    if not application["http"] and pause.exists():
                        _suspend(workers[0], lambda: pause.exists() and not stopped.is_set())
                    time.sleep(POLL_S)
            while not stopped.is_set() and not drain.stat().st_size:
                time.sleep(POLL_S)
            workers[0].stop()
            while not stopped.is_set():
                time.sleep(POLL_S)
            wait(running[-1:])
        for worker in workers:
            worker.stop()
        for each in running:
            each.result()


def _sampling(
    config: WorkerConfig, file: Path, application: Application
) -> contextlib.AbstractContextManager[None]:
    """Return a context that samples the processes in a lab. A sidecar, or a daemon of the set-up, counts too."""
    if not application["runtime"]:
        return contextlib.nullcontext()
    labels = {_preparation_mark(config, name): name for name in ("", *application["sidecars"])}
    for index, label in enumerate(["", *application["processes"]]):
        labels[mark_of(config.ops_folder, _worker_name(config, index))] = label
    heartbeat = Heartbeat(config.ops_folder, "sampler of the program's processes")
    return sampling_processes(file.with_suffix(SAMPLES_SUFFIX), labels, heartbeat)


def _mount(config: WorkerConfig, file: Path, application: Application) -> None:
    prepared = file.with_suffix(PREPARED_SUFFIX)
    if application["private_directory"] and prepared.exists():
        _join_mounts(int(prepared.read_text()))
        return
    _prepare_host(config, application["env"], application["runtime"])
    if application["private_directory"]:
        own = [Path.cwd(), Path(config.ops_folder).parent]
        private_directory.make_private(Path(config.folder), Path.cwd() / private_directory.STORE, own)


def main(arguments: list[str]) -> int:
    """Run the application, or only its sidecars and its set-up commands."""
    file = Path(arguments[0])
    config = WorkerConfig.read(file)
    application = _read_application(file, is_last_reader="--setup" not in arguments)
    os.environ.pop("OPENBLAS_NUM_THREADS", None)
    if application["runtime"]:
        _mount(config, file, application)
        _drop_unwritable(application["env"], application["stated_variables"])
    if application["silent_addresses"]:
        _keep_silent(application["silent_addresses"])
    env = {**os.environ, **application["env"], "PWD": config.folder}
    if "--setup" in arguments:
        outside_sockets.block(file.parent)
        return _prepare(config, file, application, env)
    # The sampler's thread starts first. Under Landlock, it could not inspect the sidecars and the set-up's daemons.
    with _sampling(config, file, application):
        outside_sockets.block(file.parent)
        _run(config, file, application, env)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
