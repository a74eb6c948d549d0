"""Creates named clusters and removes them, also when the process that started one is killed."""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from kubernetes.cgroups import Cgroup
from kubernetes.cluster import Cluster
from kubernetes.machine import destroy

HOME = Path("/var/tmp/outlast-kubernetes")
"""Not in /var/lib, /var/log or /run, where each node has its own files."""
CGROUP_PREFIX = "outlast-kubernetes-"
COMMAND = (sys.executable, str(Path(__file__).parent))


def find(name: str) -> Cluster:
    assert (_folder(name) / "cgroups").exists(), f"there is no cluster {name}: start it first"
    return Cluster(_folder(name))


@contextlib.contextmanager
def owned(name: str) -> Iterator[Cluster]:
    """Yield a cluster that is not started yet, and remove it afterwards unless `keep` was called.

    The owner locks the cluster's folder. A watcher waits for that lock, so it cleans up after a SIGKILL. If the
    watcher is killed too, the next start does it.
    """
    folder = _folder(name)
    HOME.mkdir(mode=0o700, exist_ok=True)
    with contextlib.ExitStack() as stack:
        with _locked(HOME):
            for other in HOME.iterdir():
                with contextlib.suppress(BlockingIOError, FileNotFoundError):
                    remove_if_abandoned(other.name, fcntl.LOCK_NB)
            assert not folder.exists(), f"the cluster {name} is running: stop it first"
            folder.mkdir()
            stack.enter_context(_locked(folder))
        stack.callback(_remove_unless_kept, name)
        groups = Cgroup.named(CGROUP_PREFIX + name).folders
        (folder / "cgroups").write_text("".join(f"{group}\n" for group in groups))
        watcher = ["setsid", "--fork", *COMMAND, "watch", name]
        quiet = subprocess.DEVNULL
        subprocess.run(watcher, stdin=quiet, stdout=quiet, stderr=quiet, check=True)
        yield Cluster(folder)


def keep(cluster: Cluster) -> None:
    """Let a cluster outlive its owner, until `stop`."""
    (cluster.folder / "kept").touch()


def stop(name: str) -> None:
    """Remove a cluster with all its processes, control groups and files, in whatever state it is."""
    folder = _folder(name)
    if (folder / "cgroups").exists():
        destroy(Cluster(folder).cgroup)
    if folder.exists():
        shutil.rmtree(folder)


def remove_if_abandoned(name: str, flags: int = 0) -> None:
    """Wait until a cluster has no owner, then remove it unless it is kept and running."""
    with _locked(_folder(name), flags) as is_current:
        if is_current:
            _remove_unless_kept(name)


def _remove_unless_kept(name: str) -> None:
    if not ((_folder(name) / "kept").exists() and find(name).control_plane.is_running()):
        stop(name)


@contextlib.contextmanager
def _locked(folder: Path, flags: int = 0) -> Iterator[bool]:
    """Lock a folder, and yield whether it still exists: meanwhile a new cluster may have taken the name."""
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | flags)
        yield os.fstat(descriptor).st_nlink > 0
    finally:
        os.close(descriptor)


def _folder(name: str) -> Path:
    assert re.fullmatch(r"[a-z0-9][a-z0-9-]*", name), f"{name!r}: use lower-case letters, digits and hyphens"
    assert not HOME.exists() or HOME.lstat().st_uid == os.geteuid(), f"{HOME} belongs to another user"
    return HOME / name
