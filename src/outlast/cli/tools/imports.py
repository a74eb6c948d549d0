"""``outlast import``: a cluster file from people's own configurations."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import click

from outlast.cli.console import ERR
from outlast.cli.options import OutputFile, json_option
from outlast.cli.output import print_json, write_file
from outlast.clusters.spec_refusal import spec_refusal
from outlast.config import to_document
from outlast.config.importers.base import Action, ImportNote
from outlast.config.importers.registry import IMPORTERS
from outlast.config.writing import written
from outlast.plugins.postgres.importers.importing import Imported, import_files
from outlast.plugins.postgres.importers.this_machine import ThisMachine
from outlast.report.literal import literal_text

if TYPE_CHECKING:
    from outlast.history.history import JSON


@click.command("import")
@click.argument("files", metavar="FILE…", nargs=-1, required=True)
@click.option(
    "--format", "-f", "format_", type=click.Choice(list(IMPORTERS)), help="Input format; detected by default."
)
@click.option(
    "--out", "-o", "out_file", type=OutputFile(), metavar="FILE", help="Write here instead of to stdout."
)
@click.option("--nodes", type=click.IntRange(1, 32), metavar="N", help="Override the number of nodes.")
@json_option
def import_(
    files: tuple[str, ...], format_: str | None, out_file: str | None, nodes: int | None, *, as_json: bool
) -> None:
    """Convert your configuration to a cluster file, and report how each line was used.

    Several files make one cluster: a patroni.yml of each node, haproxy.cfg and pgbouncer.ini; a pgpool.conf; a
    docker-compose.yml with what it mounts; an operator's manifest; an autobase inventory with its variables. Passwords
    are left out.
    """
    imported = import_files(files, ThisMachine(), format_=format_, nodes=nodes)
    text = f"# Made by outlast import from {', '.join(files)}.\n{written(imported.spec)}"
    illegal = spec_refusal(imported.spec)
    if out_file is not None:
        write_file(out_file, text)
    if as_json:
        print_json(
            {
                "file": out_file,
                "name": imported.spec.name,
                "system": imported.spec.system,
                "cluster": to_document(imported.spec),
                "text": text,
                "refused": illegal,
                "notes": [_document(note) for note in imported.notes],
            }
        )
        return
    for note in imported.notes:
        ERR.print(literal_text(_line(note)))
    ERR.print(literal_text(_summary(imported)))
    if (major := imported.spec.version) is not None and ThisMachine().major(major) is None:
        ERR.print(literal_text(f"this machine lacks PostgreSQL {major}: outlast install postgresql {major}"))
    if illegal:
        ERR.print(literal_text(f"outlast validate will refuse it: {illegal}"))
    if out_file is None:
        click.echo(text, nl=False)
    else:
        ERR.print(literal_text(f"written: {out_file}"))


def _document(note: ImportNote) -> dict[str, JSON]:
    return {
        "file": note.at.file,
        "line": note.at.line,
        "key": note.at.key,
        "action": note.action.value,
        "words": note.words,
    }


def _line(note: ImportNote) -> str:
    place = note.at.file if note.at.line is None else f"{note.at.file}:{note.at.line}"
    key = f" {note.at.key}" if note.at.key else ""
    return f"{note.action.value:8}  {place}{key}: {note.words}"


def _summary(imported: Imported) -> str:
    counts = ", ".join(f"{len(imported.of(action))} {action}" for action in Action)
    return f"cluster {imported.spec.name}: {imported.spec.system}, {len(imported.spec.nodes)} nodes; lines: {counts}"


COMMANDS: Final = (import_,)
