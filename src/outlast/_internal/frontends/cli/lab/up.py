"""``outlast up``: starts a cluster in a new lab."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from outlast._internal.base.config import ClusterSpec, load_clusters
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.registry import default_system
from outlast._internal.frontends.cli.console import OUT, Reporter
from outlast._internal.frontends.cli.conventions import takes_precedence
from outlast._internal.frontends.cli.differences import accept_option
from outlast._internal.frontends.cli.lab import live_view
from outlast._internal.frontends.cli.lab.connection_line import connection_lines
from outlast._internal.frontends.cli.lab.status import node_documents
from outlast._internal.frontends.cli.options import (
    bin_option,
    check_sets_agree,
    collect,
    image_option,
    json_option,
    profile_option,
    runtime_option,
    set_option,
    settings,
    with_option,
)
from outlast._internal.frontends.cli.output import print_json, run_async, say, warn
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.clusters.removal import take_down
from outlast._internal.lab.clusters.service_registry import watcher_addresses, with_services
from outlast._internal.lab.interfaces.base import ClusterView
from outlast._internal.monitoring.services import with_monitoring
from outlast._internal.postgres.servers.seed import SUPERUSER
from outlast._internal.systems.pg_auto_failover.envfile import load_env_file

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON


@dataclass(frozen=True, slots=True)
class UpOptions:
    """The options of ``up``. ``extras`` lists the additional services from ``--with``."""

    config: str | None
    compose: Path | None
    name: str | None
    profile: str | None
    runtime: str | None
    image: str | None
    extras: tuple[str, ...]
    env_file: str | None
    interactive: bool
    sets: tuple[str, ...]
    as_json: bool
    accept_differences: bool = field(default=False, kw_only=True)


@click.command()
@click.argument("what", default=default_system(), metavar="[PRESET|FILE]")
@collect(
    UpOptions,
    click.option(
        "--config", metavar="FILE", help="Cluster file to start; an alternative to the FILE argument."
    ),
    click.option(
        "--compose",
        type=click.Path(dir_okay=False, path_type=Path),
        help="Start a Docker Compose file and attach the cluster that it contains.",
    ),
    click.option(
        "--name", metavar="L", help="Name of the lab. Defaults to the name of the preset or cluster."
    ),
    profile_option,
    runtime_option,
    image_option,
    bin_option,
    with_option,
    click.option(
        "--env-file", metavar="F", help="Read settings and passwords from a file of KEY=value lines."
    ),
    click.option("-i", "interactive", is_flag=True, help="Choose the settings interactively."),
    set_option,
    accept_option,
    json_option,
)
def up(what: str, options: UpOptions) -> None:
    """Start a cluster in a new lab: a private network of hosts on this machine.

    Pass a preset (see 'outlast ls presets'), a cluster file, or a directory of your own files. The lab runs
    until you remove it with 'outlast down'.
    """
    source = options.config or what
    if source != what and takes_precedence("what", "config", f"{what} cannot be combined with --config"):
        source = what
    own = settings(profile=options.profile, runtime=options.runtime, image=options.image)
    check_sets_agree(options.sets, own)
    overrides = [*options.sets, *own]
    if options.compose is not None:
        if (
            source != default_system()
            or overrides
            or options.extras
            or options.env_file
            or options.interactive
            or options.accept_differences
        ):
            raise click.UsageError("--compose can be combined only with --name and --json")
        run_async(_up_project(options.compose, options.name, options.as_json))
        return
    if options.interactive:
        # Imported here, because only interactive mode needs this module.
        from outlast._internal.frontends.cli.lab.questions import ask

        answers = ask(source, overrides, options.name, options.extras)
        if answers.up:
            run_async(_up_all((answers.spec,), answers.name, (), options))
        return
    specs = load_clusters(source, overrides)
    if options.name is not None and len(specs) > 1:
        raise ConfigError(
            f"--name cannot be used, because {source} describes {len(specs)} clusters",
            hint="remove --name; each lab is then named after its cluster",
        )
    run_async(_up_all(specs, options.name, options.extras, options))


async def _up_all(
    specs: Sequence[ClusterSpec],
    name: str | None,
    extras: Sequence[str],
    options: UpOptions,
) -> None:
    made: list[tuple[lifecycle.BringUp, ClusterView]] = []
    try:
        for spec in specs:
            made.append(await _up(spec, name, extras, options))
    except BaseException:  # remove the labs that did start, so that either all clusters run or none
        for brought_up, _view in reversed(made):
            await asyncio.shield(take_down(brought_up.cluster.lab.name))
        raise
    _show(made, options.as_json)


async def _up_project(file: Path, name: str | None, as_json: bool) -> None:
    from outlast._internal.places.attached.compose_lab import bring_up_project

    with Reporter(f"up {file}") as progress:
        brought_up = await bring_up_project(file, name, progress)
    _show([(brought_up, await brought_up.cluster.view())], as_json)
    if not as_json:
        say(
            f"attached read-only; to allow more, run: outlast attach {brought_up.cluster.lab.name} --allow ACTION"
        )


def _show(made: Sequence[tuple[lifecycle.BringUp, ClusterView]], as_json: bool) -> None:
    if as_json:
        documents: list[JSON] = [_up_document(*pair) for pair in made]
        print_json(documents[0] if len(documents) == 1 else {"labs": documents})
        return
    for brought_up, view in made:
        cluster = brought_up.cluster
        say(
            f"{cluster.lab.name}: {cluster.spec.system}, writable after {brought_up.writable_s:.1f} s, healthy after "
            f"{brought_up.ready_s:.1f} s"
        )
        OUT.print(live_view.node_table(view))
        for line in (*watcher_addresses(cluster), *connection_lines(cluster, view)):
            say(line)


async def _up(
    spec: ClusterSpec, name: str | None, extras: Sequence[str], options: UpOptions
) -> tuple[lifecycle.BringUp, ClusterView]:
    passwords: dict[str, str] = {}
    if options.env_file is not None:
        env = load_env_file(options.env_file).without_timeouts_in(options.sets)
        for note in env.notes:
            warn(note)
        spec = env.applied_to(spec)
        passwords = env.passwords(spec.user, SUPERUSER)
    if "monitoring" in extras:
        spec = with_monitoring(spec, "grafana")
    lab = lifecycle.free_name(spec.name) if name is None else name
    with Reporter(f"up {lab}") as progress:
        brought_up = await lifecycle.bring_up(spec, lab, progress, keep=True, passwords=passwords)
        return brought_up, await with_services(brought_up.cluster)


def _up_document(brought_up: lifecycle.BringUp, view: ClusterView) -> JSON:
    return {
        "lab": brought_up.cluster.lab.name,
        "system": brought_up.cluster.spec.system,
        "writable_s": round(brought_up.writable_s, 3),
        "ready_s": round(brought_up.ready_s, 3),
        "nodes": node_documents(view, brought_up.cluster),
    }


COMMANDS: Final = (up,)
