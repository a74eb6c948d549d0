"""``outlast export``: exports a history for another checker, a cluster's configuration, or a JSON schema."""

from __future__ import annotations

import json
import shlex
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from outlast._internal.base.errors import ConfigError, HistoryError
from outlast._internal.base.files import atomic_path
from outlast._internal.base.secrets import HIDDEN, redacted_value, secrets_in
from outlast._internal.frontends.cli.console import ERR
from outlast._internal.frontends.cli.options import OutputFile, json_option, set_option, with_option
from outlast._internal.frontends.cli.output import print_json, write_file
from outlast._internal.frontends.cli.results.histories import max_size_option, size_limit, stored
from outlast._internal.results.history.exports import EXPORTS, write_history
from outlast._internal.results.history.formats import read_history
from outlast._internal.results.history.formats.definition import FORMAT_DEFINITIONS, format_names
from outlast._internal.results.report.literal import literal_text

if TYPE_CHECKING:
    from pydantic import JsonValue

    from outlast._internal.base.config.cluster import ClusterSpec


class ExportGroup(click.Group):
    """A command group whose default subcommand is ``run``, so that ``export RUN --format F`` works."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Insert ``run`` if the arguments do not start with a subcommand."""
        if args and args[0] not in (*self.commands, *ctx.help_option_names):
            args = ["run", *args]
        return super().parse_args(ctx, args)


@click.group(cls=ExportGroup)
def export() -> None:
    """Export a run's history, a cluster's configuration or a JSON schema.

    The default subcommand is run, so 'outlast export last --format jepsen-edn' exports the latest run.
    """


@export.command("run", short_help="Export a history for another checker")
@click.argument("source", metavar="RUN|FILE")
@click.option("--format", "format_", type=click.Choice(EXPORTS), required=True, help="Output format.")
@click.option("--from", "read_as", metavar="F", help="Input format. Detected automatically by default.")
@click.option(
    "--out", "-o", "out_file", type=OutputFile(), metavar="FILE", help="Write to this file instead of stdout."
)
@max_size_option
def export_run(
    source: str, format_: str, read_as: str | None, out_file: str | None, max_size: str | None = None
) -> int:
    """Convert the history of a stored run, or a history file, to another tool's format."""
    if read_as is not None and read_as not in FORMAT_DEFINITIONS:
        raise ConfigError(
            f"unknown format {read_as}", key="--from", hint=f"formats: {', '.join(format_names())}"
        )
    ours = stored(source, read_as)
    place = Path(source) if ours is None else ours
    # Porcupine's format holds gets and puts of single keys. With model="kv", the reader converts etcd requests to
    # gets and puts.
    history = read_history(
        place,
        read_as if ours is None else "outlast",
        model="kv" if format_ == "porcupine" else None,
        max_bytes=size_limit(max_size, ours),
    )
    try:
        if out_file is None:
            notes = write_history(history, format_, sys.stdout)
        else:
            Path(out_file).parent.mkdir(parents=True, exist_ok=True)
            with atomic_path(Path(out_file)) as new, new.open("w", encoding="utf-8") as stream:
                notes = write_history(history, format_, stream)
    except HistoryError as error:
        raise HistoryError(error.message, file=source, hint=error.hint) from None
    for note in notes:
        ERR.print(literal_text(f"note: {note}"))
    if out_file is not None:
        ERR.print(literal_text(f"written: {out_file}"))
    return 0


@export.command("config", short_help="Export patroni.yml, haproxy.cfg and other configuration files")
@click.argument("source", metavar="[FILE|PRESET]", required=False)
@click.option("--lab", metavar="L", help="Export this running lab.")
@click.option(
    "--out",
    "-o",
    "folder",
    type=click.Path(file_okay=False),
    metavar="DIRECTORY",
    help="Write the files to this directory instead of stdout.",
)
@set_option
@json_option
def export_config(
    source: str | None, lab: str | None, folder: str | None, sets: Sequence[str], *, as_json: bool
) -> None:
    """Export a cluster's configuration files, without passwords.

    Depending on the cluster, these are a patroni.yml for each node, haproxy.cfg, pgbouncer.ini and pgpool.conf.
    """
    # Imported here, because exporting a history does not need the cluster modules.
    from outlast._internal.lab.clusters.exports import config_files, config_omissions

    spec = _cluster_of(source, lab, sets)
    files, omitted = config_files(spec), config_omissions(spec)
    if folder is not None:
        for name, text in files.items():
            write_file(str(Path(str(folder)) / name), text)
            ERR.print(literal_text(f"written: {Path(str(folder)) / name}"))
    _report(omitted)
    if as_json:
        print_json(_result(spec, folder, dict(files), omitted))
    elif folder is None:
        for name, text in files.items():
            sys.stdout.write(f"# file: {name}\n{text}\n")


@export.command("schema", short_help="Export the JSON schema of a kind of file")
@click.argument("kind", type=click.Choice(["cluster", "drill", "assess"]))
@click.option(
    "--out", "-o", "out_file", type=OutputFile(), metavar="FILE", help="Write to this file instead of stdout."
)
def export_schema(kind: str, out_file: str | None) -> None:
    """Write the JSON schema that editors use to complete and check cluster files, drills or outlast.yaml (assess)."""
    from outlast._internal.frontends.cli.tools.schemas import (
        schema,  # Imported here, because the other exports do not need it.
    )

    text = json.dumps(schema(kind), indent=1) + "\n"
    if out_file is None:
        sys.stdout.write(text)
    else:
        write_file(out_file, text)
        ERR.print(literal_text(f"written: {out_file}"))


@export.command("compose", short_help="Export a cluster as a Docker Compose project")
@click.argument("source", metavar="[FILE|PRESET]", required=False)
@click.option("--lab", metavar="L", help="Export this running lab.")
@click.option(
    "--out",
    "-o",
    "folder",
    type=click.Path(file_okay=False),
    required=True,
    metavar="DIRECTORY",
    help="Directory in which to create the project.",
)
@with_option
@set_option
@json_option
def export_compose(
    source: str | None,
    lab: str | None,
    folder: str,
    extras: Sequence[str],
    sets: Sequence[str],
    *,
    as_json: bool,
) -> None:
    """Export a cluster as a Docker Compose project that runs without Outlast.

    The project contains a Compose file, a Dockerfile and the configuration files. With monitoring, it includes the
    Grafana dashboards. New passwords are generated in its .env file; an existing project keeps its passwords.
    """
    # Imported here, because exporting a history does not need the cluster modules.
    from outlast._internal.monitoring.compose_export.project import SECRET_FILE, kept_passwords, project_of
    from outlast._internal.monitoring.services import with_monitoring

    spec = _cluster_of(source, lab, sets)
    project = project_of(with_monitoring(spec, "grafana") if "monitoring" in extras else spec, Path(folder))
    files = project.files
    if (secrets := Path(folder) / SECRET_FILE).exists():
        files[SECRET_FILE] = kept_passwords(secrets.read_text(), files[SECRET_FILE])
    for name, text in files.items():
        write_file(str(Path(folder) / name), text, private=name == SECRET_FILE)
    _report(project.not_exported)
    if as_json:
        print_json(_result(spec, folder, [*sorted(files)], project.not_exported))
    else:
        ERR.print(
            literal_text(
                f"written: {folder}; start it with: cd {shlex.quote(folder)} && docker compose up --detach"
            )
        )


def _report(omitted: Mapping[str, str]) -> None:
    for key, reason in omitted.items():
        ERR.print(literal_text(f"not exported: {key}: {reason}"))


def _result(
    spec: ClusterSpec, folder: str | None, files: JsonValue, omitted: Mapping[str, str]
) -> dict[str, JsonValue]:
    return {
        "name": spec.name,
        "system": spec.system,
        "folder": folder,
        "files": files,
        "not_exported": dict(omitted),
    }


def _cluster_of(source: str | None, lab: str | None, sets: Sequence[str]) -> ClusterSpec:
    """Return the cluster of a file, a preset or a lab. Raises ConfigError."""
    # Imported here, because exporting a history does not need the cluster modules.
    from outlast._internal.base.config import load_cluster
    from outlast._internal.base.config.serialise import to_document
    from outlast._internal.base.config.stored import stored_cluster
    from outlast._internal.lab.clusters.lookup import attach

    if (source is None) == (lab is None):
        raise ConfigError("specify a cluster file, a preset or --lab", key="export")
    if lab is not None and sets:
        raise ConfigError(
            "cannot be used when exporting a running lab",
            key="--set",
            hint="change the lab with 'outlast set' first",
        )
    spec = attach(lab).spec if source is None else load_cluster(source, sets)
    document: dict[str, JsonValue] = to_document(spec) | {"differences": []}
    if not secrets_in(document):
        return spec
    ERR.print(
        f"warning: the secrets in your settings are exported as {HIDDEN}; fill them in before you use the files"
    )
    return stored_cluster(redacted_value(document), spec.name)


COMMANDS: Final = (export,)
