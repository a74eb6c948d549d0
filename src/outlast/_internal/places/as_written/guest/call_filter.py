"""Makes system calls return at once, in this process and its descendants. Source: seccomp(2)."""

from __future__ import annotations

import ctypes
import errno
import os
import struct
from typing import Final

_FALLOCATE: Final = {"x86_64": 285, "aarch64": 47}
_PR_SET_SECCOMP, _PR_SET_NO_NEW_PRIVS = 22, 38
_libc = ctypes.CDLL(None, use_errno=True)


def skip_calls(calls: tuple[int, ...], error: int = 0) -> None:
    """Make the system calls `calls` do nothing, and return success or the errno `error`. Raises OSError."""
    load_number, jump_if_equal, answer, allow, with_errno = 0x20, 0x15, 0x06, 0x7FFF0000, 0x00050000
    tests = [(jump_if_equal, len(calls) - place, 0, call) for place, call in enumerate(calls)]
    steps = [(load_number, 0, 0, 0), *tests, (answer, 0, 0, allow), (answer, 0, 0, with_errno | error)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    if _libc.prctl(_PR_SET_SECCOMP, 2, struct.pack("HP", len(steps), ctypes.addressof(code)), 0, 0) < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), "seccomp")


def refuse_fallocate() -> None:
    """Make fallocate fail as it does on a file system that lacks it. Raises OSError."""
    _libc.prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)  # a process without CAP_SYS_ADMIN needs this for a filter
    skip_calls((_FALLOCATE[os.uname().machine],), errno.EOPNOTSUPP)
