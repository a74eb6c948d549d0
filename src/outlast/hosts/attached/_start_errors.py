"""The errors that report why the relay or the agent could not start on a remote machine."""

from __future__ import annotations

from typing import Final

from outlast.errors import HostError

OLD_PYTHON: Final = "needs Python 3.9"


class NoRelayError(HostError):
    """The relay did not start.

    Attributes:
        output: The output of the remote command.
        lacks_python: Whether the remote Python is too old or failed to start.
    """

    _has_own_kind = False

    def __init__(self, name: str, output: str) -> None:
        super().__init__(f"{name}: the relay did not start: {output}")
        self.output = output
        self.lacks_python = OLD_PYTHON in output or "Fatal Python error" in output
