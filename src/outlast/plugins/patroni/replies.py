"""Which of Patroni's error replies mean that it accepted a request and did not finish it."""

from __future__ import annotations

from typing import Final

from outlast.errors import StalledError
from outlast.systems import http

_UNFINISHED: Final = (
    # It wrote the request to the DCS and saw no new leader (api.py, poll_failover_result).
    *(
        f"{action} {result}"
        for action in ("Switchover", "Failover")
        for result in ("status unknown", "failed")
    ),
    # It stopped the server, which did not come back (ha.py, restart).
    "restart failed",
    "postgres is still starting",
)


def raise_if_unfinished(answer: http.Answer, operation: str) -> None:
    """Raise StalledError if the reply is one of those; any other error reply is a refusal."""
    if answer.status == 503 and str(answer.body).startswith(_UNFINISHED):
        raise StalledError(f"Patroni accepted the {operation} and then reported: {answer.body}")
