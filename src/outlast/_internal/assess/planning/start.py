"""Finds out whether a cluster can start on this machine, before any lab does."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.assess.patch_writer import CORRECTIONS
from outlast._internal.assess.request import StartForecast
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.clusters.lifecycle import provide_programs
from outlast._internal.lab.clusters.lookup import lab_folder
from outlast._internal.lab.interfaces.builds import build_folders
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.review import ReviewItem

_CHECK_S: Final = 7.0
"""How long a run's check may take. What it misses, the first failure's lab finds before it injects anything."""


async def forecast_start(
    spec: ClusterSpec,
    progress: Callable[[str], None],
    *,
    dry_run: bool,
    review: Sequence[ReviewItem] | None = None,
) -> StartForecast:
    """Provide a cluster's programs, and let them check it. Pass ``review`` if the files have been reviewed.

    No lab follows a dry run, so it starts the user's own files fully. A cluster that Outlast configures needs no start.

    Raises:
        ConfigError, UnavailableError: The cluster is sure not to start, even with the review's corrections.
    """
    build_folders(spec)  # raises for a --bin that does not exist
    forecast = StartForecast()
    starts_fully = dry_run and spec.traits.runs_user_files
    timeout_s = math.inf if starts_fully else _CHECK_S
    try:
        prepared = await provide_programs(spec, lab_folder("assess"), progress)
        forecast = StartForecast(
            differences=prepared.differences, versions=system(spec.system).installed_versions(prepared)
        )
        if starts_fully:
            progress("starting the cluster once, until a client has committed")
        await system(spec.system).check_startable(spec, timeout_s)
    except ConfigError as error:
        if not await _starts_once_corrected(spec, review, timeout_s):
            raise
        return replace(forecast, error=error.message)
    return forecast


async def _starts_once_corrected(
    spec: ClusterSpec, review: Sequence[ReviewItem] | None, timeout_s: float
) -> bool:
    kind = system(spec.system)
    if review is None:
        review = kind.review_files(spec) or ()
    if not any(item.severity == "error" for item in review):
        return False
    try:
        corrected = kind.remedied_spec(spec, CORRECTIONS)
        if corrected is None:
            return False
        await kind.check_startable(corrected, timeout_s)
    except (ConfigError, UnavailableError):
        return False
    return True
