"""The errors for a helper program of Outlast, such as its connection relay, that did not start on a remote host."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.errors import HostError

OLD_PYTHON: Final = "needs Python 3.9"


def sudo_advice(output: str) -> str:
    """Return what to do if a command's output shows that sudo insists on a terminal, or else ""."""
    if "must have a tty" not in output:
        return ""
    return "sudo has requiretty set; add `Defaults:USER !requiretty` with visudo, where USER is your SSH user"


class NoRelayError(HostError):
    """The relay, a Python program that forwards Outlast's connections on a remote machine, did not start.

    Attributes:
        output: The output of the remote command.
        lacks_python: Whether the remote Python is too old or failed to start.
    """

    has_own_kind = False

    def __init__(self, name: str, output: str) -> None:
        super().__init__(f"{name}: the relay did not start: {output}")
        self.output = output
        self.lacks_python = OLD_PYTHON in output or "Fatal Python error" in output
