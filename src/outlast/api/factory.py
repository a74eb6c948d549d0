"""The way in: ``cluster("patroni", nodes=3)``."""

from __future__ import annotations

import json
import secrets
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from outlast.api.attached_cluster import AttachedHandle
from outlast.api.base import Limits
from outlast.api.dsn_cluster import DsnCluster
from outlast.api.lab_cluster import OwnCluster
from outlast.clusters import lookup
from outlast.config import load_cluster
from outlast.errors import ConfigError
from outlast.history.fast_forward import FAST_FORWARD
from outlast.plugins import DEFAULT_SYSTEM
from outlast.routes.registry import with_route

NAME_BYTES: Final = 3
STEM_MAX: Final = 30


def cluster(
    what: str = DEFAULT_SYSTEM,
    *,
    lab: str | None = None,
    dsn: str | None = None,
    name: str | None = None,
    route: str | None = None,
    keep: bool = False,
    limits: Limits | None = None,
    **settings: object,
) -> OwnCluster | DsnCluster:
    """Return a cluster as a context manager: it is there inside the ``with`` block.

    what: a preset (``patroni``, ``pg_auto_failover``, …) or a cluster file. settings: any key of one (``nodes=3``,
    ``sync="on"``, ``profile="fast"``, …: ``outlast ls settings``). route: add the balancer or pooler that it leads
    through. name: of the lab; unique without. keep: leave the lab up afterwards.
    lab: no new cluster, but that of a lab that is up; it is left up. dsn: no lab at all, but a PostgreSQL cluster of
    somebody's, at which is only looked.
    fast_forward=True: when a fault powers a node off, skip the wait until the manager
    detects it; other faults take their real time.

    A lab ends with the block and, at the latest, with the process, however that ends. Raises ConfigError for settings
    that make no sense, at once; entering raises UnavailableError where no lab can be made, and ClusterError.
    """
    limits = limits or Limits()
    fast_forward = _is_on(settings.pop(FAST_FORWARD, False))
    if (lab is not None or dsn is not None) and (settings or route or (lab and dsn)):
        refused = ", ".join(
            (*settings, *(["route"] if route else []), *(["lab and dsn"] if lab and dsn else []))
        )
        raise ConfigError(f"{refused}: cannot be set for a cluster that is already running")
    if dsn is not None:
        if fast_forward:
            raise ConfigError(
                "cannot be used with dsn, because no faults are injected into such a cluster",
                key=FAST_FORWARD,
            )
        return DsnCluster(dsn, limits)
    if lab is not None:
        return OwnCluster(None, lab, limits, keep=True, fast_forward=fast_forward)
    texts = [f"{key}={json.dumps(value)}" for key, value in settings.items()]
    spec = with_route(load_cluster(what, texts), route)
    unique = f"{spec.name[:STEM_MAX]}-{secrets.token_hex(NAME_BYTES)}"
    lookup.lab_folder(name or unique)  # refuses a name that can't be one
    return OwnCluster(spec, name or unique, limits, keep=keep, fast_forward=fast_forward)


def _is_on(fast_forward: object) -> bool:
    if not isinstance(fast_forward, bool) and fast_forward not in ("on", "off"):
        raise ConfigError(f"must be True or False, got {fast_forward!r}", key=FAST_FORWARD)
    return fast_forward in (True, "on")


def attached(file: str | Path, *, limits: Limits | None = None, allow: Sequence[str] = ()) -> OwnCluster:
    """Return the cluster of a file that ``outlast attach`` wrote, or of a ``k8s://`` URL, as a context manager.

    allow: what may be done beyond what the file allows, as for ``outlast attach --allow``.
    Anything else raises UnavailableError. Raises ConfigError at once for a file that makes no sense.
    """
    return AttachedHandle(file, limits or Limits(), allow)
