"""Decides whether a web service answers well enough for a drill to begin."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.units import NS_PER_S
from outlast._internal.postgres.application.http_client import is_listening
from outlast._internal.postgres.application.http_settings import Request, labels
from outlast._internal.results.history.http import (
    STREAK_MIN,
    RequestCounts,
    finished,
    is_steady,
    requests_to,
    streaks,
)
from outlast._internal.results.history.op import Ops

_START_STREAK: Final = 20
_REJECTED_NS: Final = 3 * NS_PER_S
"""How long a service that is starting may reject requests before the rejection counts as final."""
_REJECTION: Final = re.compile(r"HTTP (3\d\d|4(?!08|29)\d\d)")
_ADVICE: Final = {
    "HTTP 3": "Give the URL that it redirects to, or the headers that log in",
    "HTTP 401": "Give the headers that log in, in workload.command.http",
    "HTTP 403": "Give the headers that log in, in workload.command.http",
    "HTTP 404": "Check the URL's path",
    "HTTP 405": "Give the method and a body, in workload.command.http",
    "HTTP 4": "Check the body and the headers, in workload.command.http",
}


class Unready(NamedTuple):
    """The reason why a drill cannot begin yet. ``is_final`` is True if waiting longer will not help."""

    reason: str
    is_final: bool = False


def check_ports_free(requests: Sequence[Request]) -> None:
    """Raise ConfigError if another service already listens on a port that the HTTP requests will be sent to.

    With an attached cluster, the requests go to the user's own machine, where unrelated services may be running.
    """
    for host, port in {request.address for request in requests}:
        if is_listening((host, port)):
            raise ConfigError(
                f"another program is already listening on port {port} of {host}, and would get the requests",
                key="workload.command.http",
                hint="stop it, or give your program another port",
            )


def unready(ops: Ops, workload: str, requests: Sequence[Request]) -> Unready | None:
    """Return why a URL is not ready yet, or None if all URLs succeed steadily.

    If several URLs are not ready, prefer a reason that waiting will not fix.
    """
    problems = [_unready(ops, workload, key, label) for key, label in enumerate(labels(requests))]
    return max(filter(None, problems), key=lambda problem: problem.is_final, default=None)


def _unready(ops: Ops, workload: str, key: int, label: str) -> Unready | None:
    sent = requests_to(ops, workload, key)
    if not len(sent):
        return Unready("your program did not open the port of every URL in workload.command.http")
    answered = finished(ops, sent)
    for streak in streaks(ops, answered)[-1:]:
        if streak[-1] == answered[-1] and (len(streak) >= _START_STREAK or is_steady(ops, streak)):
            return None
    counts = RequestCounts.of(label, ops, sent)
    # Look for rejections only in the recent responses. A request that creates something may succeed once, and be
    # rejected from then on.
    recent = answered[ops.invoke_ns[answered] >= ops.invoke_ns[answered].max(initial=0) - _REJECTED_NS]
    recent = answered[-max(len(recent), STREAK_MIN) :]
    errors = [ops.error_text(index) or "" for index in recent.tolist()]
    if len(answered) > len(recent) and all(map(_REJECTION.fullmatch, errors)):
        advice = next(text for start, text in _ADVICE.items() if errors[-1].startswith(start))
        return Unready(
            f"your program rejects {label} before any fault: {counts.text}. {advice}", is_final=True
        )
    return Unready(f"{label} did not succeed steadily: {counts.text}")
