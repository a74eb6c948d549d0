"""Opens the executor that ``--executor`` names: this machine, or a Dask cluster."""

from __future__ import annotations

import contextlib
import logging
import re
from collections.abc import AsyncIterator, Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.extras import require

if TYPE_CHECKING:
    from outlast._internal.base.config import ClusterSpec, DrillSpec
    from outlast._internal.experiments.campaigns.executor import Executor

LOCAL: Final = "local"
_DASK_SCHEMES: Final = {"dask": "tcp", "dask+tls": "tls"}


@contextlib.asynccontextmanager
async def executors(where: str, jobs: int | None) -> AsyncIterator[Callable[[Path], Executor]]:
    """Yield a function that creates an executor, given the directory in which to store the runs.

    Raises ConfigError or UnavailableError.
    """
    if where == LOCAL:
        # Imported here, so that a command that starts no runs (--review-only) does not load the executor.
        from outlast._internal.experiments.campaigns.executor import LocalExecutor

        yield partial(LocalExecutor, jobs)
        return
    address = scheduler_address(where)
    from outlast._internal.experiments.campaigns.dask_executor import DaskExecutor, connected

    # Silence Dask's logging, because Outlast reports a lost connection itself.
    for logger in ("distributed", "distributed.client"):
        logging.getLogger(logger).setLevel(logging.CRITICAL)
    async with connected(address) as (client, places):
        yield partial(DaskExecutor, client, jobs or places)


def check_can_run(where: str, spec: ClusterSpec, drill: DrillSpec | None = None) -> None:
    """Raise ConfigError if a run needs something that cannot be sent to the executor ``where``."""
    if where != LOCAL:
        from outlast._internal.experiments.run_inputs import RunInputs, files_to_send

        files_to_send(RunInputs(spec, drill))


def scheduler_address(where: str) -> str:
    """Return Dask's address for a value of ``--executor``. Raises ConfigError or UnavailableError."""
    scheme, _, address = where.partition("://")
    if scheme not in _DASK_SCHEMES or not address:
        raise ConfigError(
            f"unknown executor {where!r}", key="--executor", hint="use local or dask://HOST:PORT"
        )
    if (port := re.search(r":([^]:/]*)/?$", address)) and not (
        port[1].isdecimal() and 0 < int(port[1][:9]) < 65536
    ):
        raise ConfigError(f"{port[1]!r} is not a port number", key="--executor", hint="use dask://HOST:PORT")
    require("dask")
    return f"{_DASK_SCHEMES[scheme]}://{address}"
