"""Control groups that contain a test cluster. The branches for cgroup v2 are untested."""

from __future__ import annotations

import contextlib
import os
from dataclasses import dataclass
from pathlib import Path

ROOT = Path("/sys/fs/cgroup")


def is_v2() -> bool:
    return (ROOT / "cgroup.controllers").exists()


def v1_hierarchies() -> dict[str, tuple[Path, Path]]:
    """Return the mount point and this process's directory in each v1 hierarchy, by its controllers."""
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    found = {}
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        fields = line.split()
        if fields[-3] != "cgroup":
            continue
        for controllers, path in own.items():
            if set(controllers.split(",")) <= set(fields[-1].split(",")):
                found[controllers] = (Path(fields[4]), Path(fields[4]) / Path(path).relative_to(fields[3]))
    return found


@dataclass(frozen=True)
class Cgroup:
    """One group, as its directory in each hierarchy."""

    folders: tuple[Path, ...]

    @classmethod
    def named(cls, name: str) -> Cgroup:
        """Return a group below the caller's. In v2 it is at the top: a group with processes cannot delegate."""
        parents = [ROOT] if is_v2() else [own for _mount, own in v1_hierarchies().values()]
        return cls(tuple(parent / name for parent in parents))

    def child(self, name: str) -> Cgroup:
        return Cgroup(tuple(folder / name for folder in self.folders))

    def create(self) -> None:
        for folder in self.folders:
            folder.mkdir()
            for name in () if is_v2() else ("cpuset.cpus", "cpuset.mems"):
                if (folder / name).exists():
                    (folder / name).write_text((folder.parent / name).read_text())

    def delegate(self) -> None:
        """Let the children of a group without processes use its controllers."""
        for folder in self.folders if is_v2() else ():
            controllers = (folder / "cgroup.controllers").read_text().split()
            (folder / "cgroup.subtree_control").write_text(" ".join(f"+{name}" for name in controllers))

    def add(self, pid: int) -> None:
        for folder in self.folders:
            (folder / "cgroup.procs").write_text(str(pid))

    def joining(self, command: list[str]) -> list[str]:
        """Return a command that joins this group and then becomes the given one."""
        script = 'while [ "$1" != -- ]; do echo $$ >"$1/cgroup.procs"; shift; done; shift; exec "$@"'
        return ["sh", "-ec", script, "sh", *map(str, self.folders), "--", *command]

    def pids(self) -> set[int]:
        """Return the processes in this group and below it."""
        found: set[int] = set()
        for folder in self._tree():
            with contextlib.suppress(OSError):  # kubelet removes groups at any time
                found.update(map(int, (folder / "cgroup.procs").read_text().split()))
        return found

    def thaw(self) -> None:
        """Thaw all groups, because in v1 a frozen process survives SIGKILL."""
        for folder in self._tree():
            if (folder / "freezer.state").exists():
                with contextlib.suppress(OSError):
                    (folder / "freezer.state").write_text("THAWED")

    def remove(self) -> bool:
        """Remove the empty groups, deepest first, and return whether all are gone."""
        for folder in reversed(self._tree()):
            with contextlib.suppress(OSError):
                folder.rmdir()
        return not any(folder.exists() for folder in self.folders)

    def _tree(self) -> list[Path]:
        return [Path(below) for folder in self.folders for below, _, _ in os.walk(folder)]
