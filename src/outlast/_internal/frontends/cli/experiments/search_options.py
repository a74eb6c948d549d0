"""The options of ``outlast search``, on real labs and with ``--simulate``."""

from __future__ import annotations

from dataclasses import dataclass

from outlast._internal.experiments.campaigns.executor_choice import LOCAL
from outlast._internal.frontends.cli.options import RunOptions


@dataclass(frozen=True, slots=True)
class SearchOptions(RunOptions):
    """The options of ``search``."""

    runs: int = 30
    strategy: str = "guided"
    keep_going: bool = False
    executor: str = LOCAL
    jobs: int | None = None
    simulate: bool = False
    duration: float | None = None
    out: str | None = None
    replay: str | None = None
    batch: str | None = None
