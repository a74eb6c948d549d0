"""The configuration of the built-in dashboard page's server."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final

FILE: Final = "dashboard-page.json"


@dataclass(frozen=True, slots=True)
class PageConfig:
    """The configuration of the built-in dashboard page's server.

    Attributes:
        prometheus: The ``address:port`` of Prometheus, or None if the lab has no Prometheus.
        no_prometheus: A message that explains why the lab has no Prometheus, and what to do about it.
        reason: Why this built-in page is served instead of Grafana.
        dashboards: The Grafana JSON of each dashboard. The first dashboard is the home page.
        unused: The UIDs of the dashboards for systems or services that the lab does not have.
        started_ms: The wall-clock time at which the server started. The page uses it to shorten the default range.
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
        """Return the contents of the configuration file."""
        return json.dumps(asdict(self)).encode()

    @classmethod
    def load(cls, path: Path) -> PageConfig:
        """Read the configuration from a JSON file."""
        return cls(**json.loads(path.read_bytes()))
