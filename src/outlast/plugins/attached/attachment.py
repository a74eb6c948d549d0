"""The record of a cluster that is not ours: written, read and forgotten."""

from __future__ import annotations

import contextlib
import json
import logging
import secrets
from collections.abc import AsyncIterator, Sequence
from dataclasses import asdict, replace
from datetime import date
from pathlib import Path
from typing import Any, Final

from pydantic import ValidationError

from outlast.clusters.lookup import is_attached, lab_folder, write_spec
from outlast.config.document import read_document
from outlast.config.serialise import to_document
from outlast.config.writing import yaml_text
from outlast.errors import ClusterError, ConfigError, UnavailableError
from outlast.files import write_atomic
from outlast.hosts.attached.lab import AttachedLab
from outlast.plugins.attached.guarded import AttachedCluster, ManagedCluster, attached_cluster
from outlast.plugins.attached.identity import WrongTargetError
from outlast.plugins.attached.machines import HERE
from outlast.plugins.attached.managers import HasOutageBound
from outlast.plugins.attached.session import SCHEMA_NOTE, remove_leftovers, remove_schema, reserved
from outlast.plugins.attached.spec import ATTACHED_NAME, GRANTS, LOAD_NAME, AttachedSpec, validated
from outlast.plugins.postgres.servers.sighting import ServerSighting, servers_of

LOG: Final = logging.getLogger(__name__)

_FORCE: Final = "try again later, or forget the cluster anyway with --force"


def read_file(path: Path) -> AttachedSpec:
    """Return what a person's file says of a cluster. Raises ConfigError naming file, key and line."""
    attached = validated(read_document(path))
    return amended(attached, **attached.tls.relative_to(path.parent).keys_given())


def write_file(path: Path, attached: AttachedSpec) -> None:
    """Write a file that a person reads and mends. Raises ConfigError when there is one, or none can be written."""
    document = without_empty(to_document(attached))
    text = f"# Found by outlast attach, {date.today().isoformat()}. Once mended: outlast attach {path}\n"
    allowed = f"# allow: what may be done beside looking: {', '.join(GRANTS)}, faults=NAME\n"
    try:
        with path.open("x", encoding="utf-8") as file:
            file.write(text + allowed + yaml_text(document))
    except OSError as error:
        hint = f"outlast attach {path} attaches what it says; -o names another" if path.exists() else None
        raise ConfigError(f"cannot be written: {error.strerror}", file=str(path), hint=hint) from error


def without_empty(value: Any) -> Any:
    """Return a document without the keys that say nothing, except ``allow``."""
    if isinstance(value, list):
        return [without_empty(item) for item in value]
    if not isinstance(value, dict):
        return value
    pruned = {key: without_empty(item) for key, item in value.items()}
    return {key: item for key, item in pruned.items() if item not in ("", {}, [], None) or key == "allow"}


def amended(attached: AttachedSpec, **changes: Any) -> AttachedSpec:
    """Return a cluster with what the command line says of it. Raises ConfigError."""
    try:
        return replace(attached, **changes)
    except ValidationError as error:
        first = error.errors()[0]
        message = first["msg"].removeprefix("Value error, ")
        raise ConfigError(message, key=", ".join(changes), hint=first.get("ctx", {}).get("hint")) from None


def over_ssh(attached: AttachedSpec, user: str) -> AttachedSpec:
    """Return a cluster whose machines are reached by SSH where its servers are. Raises ConfigError."""
    nodes = [asdict(node) | {"via": f"ssh://{user}@{node.host}"} for node in attached.nodes]
    return amended(attached, nodes=nodes, sudo=user != "root")


def unrecorded(attached: AttachedSpec) -> AttachedCluster:
    """Return a cluster that can be asked, without writing a lab."""
    lab = AttachedLab(lab_folder(attached.name), [node.name for node in attached.nodes])
    return attached_cluster(lab, attached.cluster(), attached)


async def as_observed(found: AttachedSpec) -> AttachedSpec:
    """Return a discovered cluster with the system identifier and the synchronous mode that it shows now."""
    cluster = unrecorded(found)
    seen = await cluster.look()
    await cluster.refresh_sync(seen)
    shown = {one.survey.system_id for one in seen if one.survey}
    observed = replace(
        cluster.attached, system_id=found.system_id or (shown.pop() if len(shown) == 1 else "")
    )
    # A platform's discovery could not reach the manager yet.
    for manager in cluster.witnesses if found.platform else ():
        if isinstance(manager, HasOutageBound):
            with contextlib.suppress(OSError):  # attach reports a manager that does not answer
                return replace(observed, outage_s=await manager.outage_s())
    return observed


async def attach(attached: AttachedSpec, allow: Sequence[str]) -> AttachedCluster:
    """Write a cluster down as a lab and return it; one that is attached already is written anew.

    allow: what may be done to it beyond what its file allows. Raises ConfigError for the name of a lab of ours,
    ClusterError when no server answers: then nothing is written.
    """
    folder = lab_folder(attached.name)
    if folder.exists() and not is_attached(attached.name):
        raise ConfigError(
            f"there is a lab {attached.name} of Outlast's own", hint="choose another with --name"
        )
    attached = amended(attached, allow=(*attached.allow, *allow))
    if attached.clients:
        servers_of(attached.clients, "clients")
    names = [node.name for node in attached.nodes]
    cluster = unrecorded(attached)
    seen = await cluster.look()
    if all(one.survey is None for one in seen):
        said = "; ".join(f"{one.name} at {one.place}: {one.error}" for one in seen)
        raise ClusterError(f"no server answers: {said}", hint=attached.no_answer_hint)
    attached = replace(attached, system_id=_system_id(attached, seen))
    attached = await _with_scope(attached_cluster(cluster.lab, cluster.spec, attached))
    cluster = attached_cluster(cluster.lab, cluster.spec, attached)
    await cluster.refresh_sync(seen)
    folder.mkdir(mode=0o700, exist_ok=True)
    write_spec(folder, cluster.spec)
    write_atomic(folder / ATTACHED_NAME, json.dumps(to_document(cluster.attached)))
    AttachedLab.create(folder, names)
    return cluster


@contextlib.asynccontextmanager
async def attached_briefly(attached: AttachedSpec, allow: Sequence[str]) -> AsyncIterator[AttachedCluster]:
    """Attach a cluster for a with block, under a name of its own. Raises what ``attach`` raises.

    The lab stays only if its schema could not be dropped, so that ``outlast detach`` can finish the job.
    """
    cluster = await attach(replace(attached, name=f"{attached.name[:30]}-{secrets.token_hex(3)}"), allow)
    try:
        yield cluster
    finally:
        if not (cluster.lab.folder / SCHEMA_NOTE).exists():
            await cluster.lab.destroy()


async def detach(cluster: AttachedCluster, *, force: bool) -> tuple[list[str], list[str]]:
    """Remove what any run of Outlast left on a cluster and forget it. Returns what was removed, and what may be left.

    Raises ClusterError and keeps the lab when a schema that this lab created cannot be dropped, unless force is given.
    """
    removed: list[str] = []
    unchecked: list[str] = []
    async with reserved(cluster):
        machines = cluster.machines
        if cluster.attached.faults:
            await machines.open(recover=True)
            await machines.close()
        if HERE in machines.problems and not force:  # its journal would go with the lab
            raise ClusterError(f"a hook is not healed: {machines.problems[HERE]}", hint=_FORCE)
        removed += machines.recovered + await remove_leftovers(cluster)
        unchecked += machines.problems.values()
        try:
            removed += await remove_schema(cluster, 0)
        except (ClusterError, UnavailableError) as error:
            if (cluster.lab.folder / SCHEMA_NOTE).exists() and not force:
                raise ClusterError(
                    f"cannot drop the schema {LOAD_NAME}: {error.message}",
                    hint=_FORCE,
                ) from error
            unchecked.append(f"schema {LOAD_NAME}: {error.message}")
        await cluster.lab.destroy()
    return removed, unchecked


async def _with_scope(cluster: AttachedCluster) -> AttachedSpec:
    """Return the cluster with its manager's name for it pinned. Warn if the manager cannot be used."""
    attached = cluster.attached
    if isinstance(cluster, ManagedCluster):
        try:
            scope = await cluster.verified_scope()
            return replace(attached, scope=attached.scope or scope)
        except WrongTargetError as error:
            LOG.warning("warning: %s, so actions will be refused\nhint: %s", error.message, error.hint)
        except OSError as error:
            LOG.warning("warning: %s", error)
    return attached


def _system_id(attached: AttachedSpec, seen: Sequence[ServerSighting]) -> str:
    """Return the identifier that all servers show. Raises ClusterError when they, or the file, tell of several."""
    told = {one.survey.system_id: one for one in seen if one.survey is not None}
    if attached.system_id and attached.system_id not in told:
        one = next(iter(told.values()))
        what = (
            f"{one.place} does not show its system identifier"
            if "" in told
            else f"another cluster answers at {one.place}"
        )
        raise ClusterError(what, hint="without system_id in the file it is attached")
    if len(told) > 1:
        places = " and ".join(f"{one.name} at {one.place}" for one in told.values())
        raise ClusterError(f"these are servers of different clusters: {places}")
    return next(iter(told))
