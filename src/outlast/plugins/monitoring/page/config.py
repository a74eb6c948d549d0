"""The configuration of the built-in dashboard page's server."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final

FILE: Final = "dashboard-page.json"


@dataclass(frozen=True, slots=True)
class PageConfig:
    """What the page serves.

    Attributes:
        prometheus: Its address:port; None if the lab has none.
        no_prometheus: Why the lab has no Prometheus, and what to do about it.
        reason: Why the page is shown instead of Grafana.
        dashboards: Grafana's JSON of each dashboard. The first one is the home page.
        unused: The uids of the dashboards that are for systems or services which the lab does not have.
        started_ms: The wall time at which the page was started. The default time range begins no earlier.
    """

    address: str
    port: int
    lab: str
    prometheus: str | None
    no_prometheus: str
    reason: str
    dashboards: list[dict[str, Any]]
    unused: list[str]
    started_ms: int

    def to_json(self) -> bytes:
        """Return the file's content."""
        return json.dumps(asdict(self)).encode()

    @classmethod
    def load(cls, path: Path) -> PageConfig:
        """Read the file."""
        return cls(**json.loads(path.read_bytes()))
