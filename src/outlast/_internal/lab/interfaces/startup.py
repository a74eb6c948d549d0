"""Values that pass between a command and a starting lab, but are not part of the cluster spec."""

from __future__ import annotations

from contextvars import ContextVar

ONLY_OWN_CLIENTS: ContextVar[bool] = ContextVar("only_own_clients", default=False)
"""Whether a new lab's only clients are Outlast's own libpq clients.

Such a lab can use a cheap password hash, which makes logins faster.
"""


class SkippedStep(str):
    """A progress message about a startup step that was skipped. A command may show it while hiding others."""

    __slots__ = ()
