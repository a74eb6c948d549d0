"""Per-host wall clocks, for programs that get the time from the C library.

Linux has namespaces for the monotonic and boot-time clocks, but not for the wall clock (time_namespaces(7)).
Programs on a host with its own clock are therefore started with a small LD_PRELOAD library (``clock.c``,
compiled once per machine). The library reads an offset from a memory-mapped file in the host's directory, and
adds it to the machine's time. Programs that bypass the C library, as Go programs do, still see the machine's
time.

Monotonic time and sleeps are unaffected, just as when an administrator or NTP sets a clock. libfaketime is
not used because it intercepts more than the wall clock, and so breaks Python's ``time.sleep``, which sleeps
until a monotonic deadline. That crashes Patroni.
"""

from __future__ import annotations

import hashlib
import mmap
import os
import shutil
import struct
import subprocess
import time
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.state import cache_folder

FILE: Final = "clock"
SOURCE: Final = Path(__file__).with_name("clock.c")
COMPILE_TIMEOUT_S: Final = 30.0
_WHICH: Final = struct.Struct("=q")
# The clock file holds the index of the active slot, followed by two slots. A slot holds the offset (ns), the
# monotonic time at which the drift began (ns), and the drift per second.
_SLOT: Final = struct.Struct("=qqd")
_SIZE: Final = _WHICH.size + 2 * _SLOT.size


def library() -> Path:
    """Return the path of the clock library, compiling it if it is not cached. Raises HostError if that fails."""
    place = cache_folder() / f"clock-{hashlib.sha256(SOURCE.read_bytes()).hexdigest()[:16]}.so"
    if place.exists():
        return place
    compiler = shutil.which("cc") or shutil.which("gcc")
    if compiler is None:
        raise HostError("per-host clocks require a C compiler, and none is installed (Debian package gcc)")
    new = place.with_suffix(f".{os.getpid()}")
    argv = [compiler, "-shared", "-fPIC", "-O2", "-Wall", "-o", str(new), str(SOURCE), "-ldl"]
    try:
        done = subprocess.run(
            argv, capture_output=True, text=True, timeout=scaled(COMPILE_TIMEOUT_S), check=False
        )
    except subprocess.TimeoutExpired as error:
        raise HostError(
            f"{compiler} timed out after {scaled(COMPILE_TIMEOUT_S):g} s while compiling {SOURCE.name}"
        ) from error
    if done.returncode != 0:
        raise HostError(
            f"{compiler} could not compile {SOURCE.name}: {''.join(done.stderr.strip().splitlines()[:1])}"
        )
    new.rename(place)
    return place


def unavailable() -> str | None:
    """Return the reason why hosts on this machine cannot have their own clocks, or None if they can."""
    try:
        library()
    except HostError as error:
        return error.message
    return None


class HostClock:
    """The clock of the host whose directory is ``folder``. Implements ``lab.hosts.base.Clock``."""

    def __init__(self, folder: Path) -> None:
        self._file = folder / FILE

    @classmethod
    def make(cls, folder: Path) -> None:
        """Create a clock with no offset for a host. Call this before the host's first program starts."""
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        (folder / FILE).write_bytes(bytes(_SIZE))

    @property
    def exists(self) -> bool:
        """Whether the host has its own clock."""
        return self._file.exists()

    @property
    def offset_s(self) -> float:
        """The number of seconds by which this clock is currently ahead of the machine's."""
        page = self._file.read_bytes()
        (which,) = _WHICH.unpack_from(page)
        offset_ns, since_ns, gain = _SLOT.unpack_from(page, _WHICH.size + which * _SLOT.size)
        return float(offset_ns + (time.monotonic_ns() - since_ns) * gain) / 1e9

    def set(self, offset_s: float, pace: float = 1.0) -> None:
        """Set the clock ``offset_s`` ahead of the machine's clock, and make it run at ``pace`` times normal speed."""
        with self._file.open("r+b") as file, mmap.mmap(file.fileno(), _SIZE) as page:
            other = 1 - _WHICH.unpack_from(page)[0]
            slot = (round(offset_s * 1e9), time.monotonic_ns(), pace - 1)
            _SLOT.pack_into(page, _WHICH.size + other * _SLOT.size, *slot)
            _WHICH.pack_into(page, 0, other)  # switch slots last, so readers never see a half-written one

    def environment(self) -> dict[str, str]:
        """Return the environment variables that make a program use this clock."""
        return {"LD_PRELOAD": str(library()), "OUTLAST_CLOCK": str(self._file)}
