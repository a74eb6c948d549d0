"""The built-in dashboard page, which shows the Grafana dashboards' panels when Grafana cannot be used."""

from pathlib import Path
from typing import Final

PAGE_FILES: Final = Path(__file__).parent / "static"
SHARED_FILES: Final = ("theme.css", "chart.css", "chart.js")
"""The static files that this page shares with Outlast's live status page."""
