"""The entry point of the API: ``cluster("patroni", nodes=3)``."""

from __future__ import annotations

import json
import os
import secrets
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.frontends.api.attached_cluster import AttachedHandle
from outlast._internal.frontends.api.base import Limits
from outlast._internal.frontends.api.dsn_cluster import DsnCluster
from outlast._internal.frontends.api.lab_cluster import OwnCluster
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.routes.registry import with_route
from outlast._internal.plugins import DEFAULT_SYSTEM
from outlast._internal.results.history.fast_forward import FAST_FORWARD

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
    """Return a cluster as a context manager. It runs for the duration of the ``with`` block.

    Unless ``keep`` is set, a new lab is removed when the block ends, or at the latest when the process exits.

    Args:
        what: A preset, such as ``patroni`` or ``pg_auto_failover``, or the path of a cluster file.
        lab: Use this running lab instead of starting a new cluster. The lab is left running.
        dsn: Use an existing PostgreSQL cluster instead of a lab. No faults can be injected into it.
        name: The name of the new lab. By default, a unique name is generated.
        route: How clients connect, such as through ``haproxy``. The load balancer or pooler that this needs is
            added to the cluster.
        keep: Leave the lab running afterwards.
        limits: Timeouts and thresholds for waits and assertions.
        settings: Cluster settings such as ``nodes=3``, ``sync="on"`` or ``profile="fast"``; see ``outlast ls
            settings``. With ``fast_forward=True``, the time that it takes to detect a powered-off node is skipped.
            Other faults still run in real time.

    Raises:
        ConfigError: A setting is invalid. This is raised immediately.
        UnavailableError: This machine cannot run the lab. This is raised on entering the block.
        ClusterError: The cluster failed to start. This is raised on entering the block.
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
    texts = [f"{key}={json.dumps(value, default=os.fspath)}" for key, value in settings.items()]
    spec = with_route(load_cluster(what, texts), route)
    unique = f"{spec.name[:STEM_MAX].lower()}-{secrets.token_hex(NAME_BYTES)}"
    lookup.lab_folder(name or unique)  # raises an error for an invalid name
    return OwnCluster(spec, name or unique, limits, keep=keep, fast_forward=fast_forward)


def _is_on(fast_forward: object) -> bool:
    if not isinstance(fast_forward, bool) and fast_forward not in ("on", "off"):
        raise ConfigError(f"must be True or False, got {fast_forward!r}", key=FAST_FORWARD)
    return fast_forward in (True, "on")


def attached(file: str | Path, *, limits: Limits | None = None, allow: Sequence[str] = ()) -> OwnCluster:
    """Return an existing cluster as a context manager.

    An action that is not permitted raises UnavailableError.

    Args:
        file: A file written by ``outlast attach``, or a ``k8s://`` URL.
        limits: Timeouts and thresholds for waits and assertions.
        allow: Permissions in addition to those in the file, as for ``outlast attach --allow``.

    Raises:
        ConfigError: The file is invalid. This is raised immediately.
    """
    return AttachedHandle(file, limits or Limits(), allow)
