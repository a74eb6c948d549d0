"""A Docker daemon for tests: it has a data folder of its own, and leaves other daemons and their firewall rules alone.

Where the FORWARD policy is DROP, as a system Docker leaves it, one rule is appended while the daemon runs.
"""

from __future__ import annotations

import atexit
import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import conda_programs
import docker
from skips import cannot
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.docker import firewall
from outlast._internal.lab.hosts.docker.daemon import ask_now

END_TIMEOUT_S = 30.0
VARIABLE = "DOCKER_HOST"
BASE_IMAGE = "debian:bookworm-slim"

_OURS: dict[Path, subprocess.Popen[bytes]] = {}
"""The daemons that this process started, by directory."""


def need_daemon() -> None:
    """Point DOCKER_HOST at a daemon for the rest of this process, or skip the test if none can start."""
    address, reason = _daemon()
    cannot(reason)
    os.environ[VARIABLE] = address


def need_compose() -> None:
    """Put Compose from conda-forge on PATH, for a machine whose Docker has none."""
    prefix = conda_programs.CACHE / "docker-compose-2.33"
    conda_programs.install(prefix, ["docker-compose 2.33.*"], "20 MB")
    if f"{prefix}/bin" not in os.get_exec_path():
        os.environ["PATH"] = f"{prefix}/bin:{os.environ['PATH']}"


def need_base_image() -> None:
    """Provide Compose and a daemon with Debian's image, or skip the test. debootstrap builds a missing image."""
    need_daemon()
    need_compose()
    known = ["docker", "image", "inspect", BASE_IMAGE]
    if subprocess.run(known, capture_output=True, check=False).returncode == 0:
        return
    cannot(None if shutil.which("debootstrap") else f"there is no image {BASE_IMAGE}, and no debootstrap")
    with tempfile.TemporaryDirectory() as root:
        subprocess.run(
            ["debootstrap", "--variant=minbase", "bookworm", root], check=True, capture_output=True
        )
        with subprocess.Popen(["tar", "-C", root, "-c", "."], stdout=subprocess.PIPE) as packed:
            subprocess.run(["docker", "import", "-", BASE_IMAGE], stdin=packed.stdout, check=True)


def at_the_daemon() -> list[str]:
    """Return the names of all containers, networks and volumes, including those that the tests did not create."""
    containers = ask_now("containers", lambda daemon: daemon.containers(all=True))
    networks = ask_now("networks", lambda daemon: daemon.networks())
    volumes = ask_now("volumes", lambda daemon: daemon.volumes())["Volumes"] or []
    return sorted([*(one["Names"][0] for one in containers), *(one["Name"] for one in (*networks, *volumes))])


@cache
def _daemon() -> tuple[str, str | None]:
    """Return the daemon's address and None, or an empty address and the reason why no daemon is available."""
    if VARIABLE in os.environ:
        return os.environ[VARIABLE], None
    program = _program()
    if program is None or os.geteuid() != 0:
        return "", "no Docker daemon can be started here: it needs root, and Debian's package docker.io"
    folder = Path(tempfile.mkdtemp(prefix="outlast-docker-"))
    atexit.register(_remove, folder)
    if said := _start(program, folder):
        return "", f"no Docker daemon starts here: {said}"
    rules = contextlib.ExitStack()
    atexit.register(rules.close)
    try:
        rules.enter_context(bridges_open())
    except subprocess.CalledProcessError as error:
        return "", f"the FORWARD policy is DROP, and iptables refuses a rule for containers: {error.stderr}"
    return f"unix://{folder / 'socket'}", None


@contextlib.contextmanager
def bridges_open() -> Iterator[None]:
    """Let containers of one network reach each other, where the FORWARD policy would drop their packets.

    The rule comes last, so every rule of the machine's own still applies. Each test process adds and removes its own.
    """
    rule = [*firewall.ACCEPT_BRIDGED.split(), "-m", "comment", "--comment", f"outlast-tests-{os.getpid()}"]
    with contextlib.ExitStack() as added:
        for iptables in firewall.dropping_programs():
            subprocess.run([iptables, "-w", "-A", *rule], check=True, capture_output=True, text=True)
            added.callback(subprocess.run, [iptables, "-w", "-D", *rule], check=True)
        yield


def restart_daemon() -> None:
    """Restart the tests' daemon, which stops all containers. Skip the test if the daemon is an external one."""
    folder = Path(os.environ[VARIABLE].removeprefix("unix://")).parent
    cannot(None if folder in _OURS else "the Docker daemon is not the tests' own")
    _stop(folder)
    assert not _start(_program(), folder)


@contextlib.contextmanager
def small_daemon() -> Iterator[tuple[str, Path]]:
    """Start a second daemon whose data directory holds only 16 MiB. Yield its address and that directory."""
    cannot(None if _program() and os.geteuid() == 0 else "no Docker daemon can be started here")
    folder = Path(tempfile.mkdtemp(prefix="outlast-docker-"))
    (folder / "data").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16m", "tmpfs", folder / "data"], check=True)
    try:
        assert not _start(_program(), folder)
        yield f"unix://{folder / 'socket'}", folder / "data"
    finally:
        _stop(folder)
        subprocess.run(["umount", "--lazy", folder / "data"], check=True)
        _remove(folder)


def _program() -> str | None:
    return shutil.which("dockerd", path=f"{os.environ.get('PATH', os.defpath)}:/usr/sbin")


def _start(program: str | None, folder: Path) -> str:
    """Start a daemon with all its files in one directory. Return "" if it is running, or else why it exited."""
    assert program is not None
    places = {"data-root": "data", "exec-root": "exec", "pidfile": "pid"}
    words = [program, f"--host=unix://{folder / 'socket'}"]
    words += [f"--{key}={folder / name}" for key, name in places.items()]
    words += ["--bridge=none", "--iptables=false", "--ip-masq=false"]
    with (folder / "log").open("wb") as log:
        process = _OURS[folder] = subprocess.Popen(words, stdout=log, stderr=log, start_new_session=True)
    until(lambda: process.poll() is not None or _is_ready(folder), "a Docker daemon to start")
    if process.poll() is None:
        return ""
    return "".join((folder / "log").read_text(errors="replace").splitlines()[-1:])


def _is_ready(folder: Path) -> bool:
    return b"API listen on" in (folder / "log").read_bytes()


def _stop(folder: Path) -> None:
    process = _OURS[folder]
    if process.poll() is None:
        process.send_signal(signal.SIGTERM)
        process.wait(scaled(END_TIMEOUT_S))


def _remove_networks(folder: Path) -> None:
    """Remove leftover lab networks. Their bridges would outlive the daemon and block their subnets in the next run."""
    with contextlib.closing(docker.APIClient(f"unix://{folder / 'socket'}", version="auto")) as daemon:
        for container in daemon.containers(all=True):
            daemon.remove_container(container, force=True)
        daemon.prune_networks()


def _remove(folder: Path) -> None:
    with contextlib.suppress(docker.errors.DockerException, OSError):
        _remove_networks(folder)
    _stop(folder)
    # Containers that use the host's network, as builds do, leave these behind.
    for mounted in (folder / "exec/netns").glob("*"):
        subprocess.run(["umount", mounted], capture_output=True, check=False)
    shutil.rmtree(folder, ignore_errors=True)
