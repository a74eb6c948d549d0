"""``outlast import``: a cluster file from the user's own configuration."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Final

import click

from outlast._internal.assess.planning.hints import is_workable
from outlast._internal.base.config import to_document
from outlast._internal.base.config.importers.base import Action, At, ImportNote
from outlast._internal.base.config.importers.registry import IMPORTERS
from outlast._internal.base.lab_differences import decisive_summary, described
from outlast._internal.base.wording import plural
from outlast._internal.deployment.formats.units import enabled_units
from outlast._internal.deployment.loose.saving import read_saved_differences, save
from outlast._internal.deployment.stack.clusters import place
from outlast._internal.deployment.stack.directory import read_directory
from outlast._internal.deployment.stack.used_files import mark_unread_files
from outlast._internal.frontends.cli.ansible_options import extra_vars_option, inventory_option
from outlast._internal.frontends.cli.console import ERR
from outlast._internal.frontends.cli.differences import accept_option
from outlast._internal.frontends.cli.options import OutputFile, json_option
from outlast._internal.frontends.cli.output import MANNER, print_json, write_file
from outlast._internal.places.ansible.playbook import Playbook, playbook_in
from outlast._internal.places.as_written.differences.gaps import note_gaps
from outlast._internal.places.as_written.differences.side_services import leave_out_side_services
from outlast._internal.results.report.literal import literal_text
from outlast._internal.review.next_steps import naming_next_steps
from outlast._internal.translate.cluster_file import checked, cluster_text
from outlast._internal.translate.evidence import ImportedFact, ImportOptions, location
from outlast._internal.translate.importing import Imported, import_files
from outlast._internal.translate.this_machine import ThisMachine

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON


@click.command("import")
@click.argument("files", metavar="FILE|DIR…", nargs=-1, required=True)
@click.option(
    "--format",
    "-f",
    "format_",
    type=click.Choice(list(IMPORTERS)),
    help="Input format. Detected automatically by default.",
)
@click.option(
    "--out", "-o", "out_file", type=OutputFile(), metavar="FILE", help="Write to this file instead of stdout."
)
@click.option("--hosts", metavar="DIR", help="Save the files unchanged as a directory of hosts instead.")
@inventory_option
@extra_vars_option
@click.option("--system", metavar="NAME", help="Override the cluster manager.")
@click.option("--nodes", type=click.IntRange(1, 32), metavar="N", help="Override the number of nodes.")
@click.option("--cluster", metavar="NAME", help="The cluster to import, if the files describe several.")
@click.option(
    "--set",
    "settings",
    multiple=True,
    metavar="KEY=VALUE",
    help="Override a cluster setting; can be repeated.",
)
@accept_option
@json_option
def import_(
    files: tuple[str, ...],
    format_: str | None,
    out_file: str | None,
    nodes: int | None,
    *,
    as_json: bool,
    **stated: Any,
) -> None:
    """Convert your existing configuration, such as patroni.yml and haproxy.cfg, to a cluster file.

    One cluster is imported at a time. The report lists its cluster manager, nodes, roles, synchronous mode,
    timeouts and PostgreSQL version, and marks each as read, assumed or unknown. It then lists the differences from
    your files that keep a run from passing. With -v, it also shows how each line was used. Passwords are not imported.
    """
    playbook = playbook_in(files, stated.pop("inventory"), stated.pop("extra_vars"))
    if (directory := stated.pop("hosts")) is not None:
        if any((format_, out_file, nodes, *stated.values())):
            raise click.UsageError(
                "--hosts keeps your files unchanged, so it can be combined only with --json, -i and -e"
            )
        _save_hosts(files, playbook, directory, as_json=as_json)
        return
    if playbook:
        raise click.UsageError("--inventory requires --hosts DIR")
    if stated.pop("accept_differences"):
        stated["settings"] += ("accept_differences=on",)
    options = ImportOptions(nodes=nodes, **stated)
    with naming_next_steps(files, is_workable, is_translating=True):
        imported = checked(import_files(files, ThisMachine(), format_=format_, options=options), files)
    text = cluster_text(imported, files)
    if out_file is not None:
        write_file(out_file, text)
    if as_json:
        print_json(_document(imported, out_file, text))
        return
    for line in _report(imported):
        ERR.print(literal_text(line), soft_wrap=True)
    if out_file is None:
        click.echo(text, nl=False)
    else:
        ERR.print(literal_text(f"written: {out_file}"))


def _save_hosts(files: tuple[str, ...], playbook: Playbook | None, directory: str, *, as_json: bool) -> None:
    if playbook:
        # Imported here, so that an import of other files starts faster.
        from outlast._internal.places.ansible.rendering import render

        render(playbook, lambda message: ERR.print(literal_text(message), soft_wrap=True)).save(directory)
        stack = read_directory(directory)
        read_saved_differences(stack)
    else:
        with naming_next_steps(files, is_workable, is_translating=False):
            stack = place(files)
        save(stack, directory)
    # These steps also change files to fit the lab. Take them after saving, so that the files are saved unchanged.
    leave_out_side_services(stack)
    mark_unread_files(stack)
    note_gaps(stack)
    if as_json:
        differences: list[JSON] = [difference.to_document() for difference in stack.differences]
        print_json(
            {
                "directory": directory,
                "hosts": {host.name: host.address for host in stack.hosts},
                "differences": differences,
            }
        )
        return
    lines = [
        f"{host.name:12} {host.address:16} {', '.join(enabled_units(host.files, host.text))}"
        for host in stack.hosts
    ]
    lines += [f"note: {line}" for line in described(stack.differences, decisive=False)]
    if summary := decisive_summary(stack.differences):
        lines += [f"warning: {summary}:", *(f"  - {line}" for line in described(stack.differences))]
    for line in (*lines, f"written: {directory} (it contains the passwords in your files)"):
        ERR.print(literal_text(line), soft_wrap=True)


def _report(imported: Imported) -> Iterator[str]:
    yield from (f"{fact.name:8} {fact.value}  [{fact.source}]" for fact in imported.facts)
    yield from (f"warning: {warning}" for warning in imported.warnings if warning.harmless)
    if summary := decisive_summary(imported.spec.differences):
        accepted = imported.spec.accept_differences
        yield f"warning: {summary}{'' if accepted else ', so no run passes until you accept each by its name'}:"
        yield from (f"  - {line}" for line in described(imported.spec.differences))
    if MANNER.verbose:
        yield from map(_note_line, imported.notes)
    spec, counts = imported.spec, ", ".join(f"{len(imported.of(action))} {action}" for action in Action)
    more = "" if MANNER.verbose else " (use -v to list them)"
    yield f"cluster {spec.name}: {spec.system}, {plural(len(spec.nodes), 'node')}; input lines: {counts}{more}"


def _note_line(note: ImportNote) -> str:
    key = f" {note.at.key}" if note.at.key else ""
    return f"{note.action.value:8}  {location(note.at)}{key}: {note.words}"


def _document(imported: Imported, out_file: str | None, text: str) -> dict[str, JSON]:
    return {
        "file": out_file,
        "name": imported.spec.name,
        "system": imported.spec.system,
        "facts": {fact.name.value: _fact(fact) for fact in imported.facts},
        "warnings": [{**_place(warning.at), "text": warning.text} for warning in imported.warnings],
        "differences": [difference.to_document() for difference in imported.spec.differences],
        "cluster": to_document(imported.spec),
        "text": text,
        "refused": None,  # always None, because a cluster that cannot be imported raises an error instead
        "notes": [
            {**_place(note.at), "action": note.action.value, "words": note.words} for note in imported.notes
        ],
    }


def _fact(fact: ImportedFact) -> dict[str, JSON]:
    evidence = fact.evidence
    return {
        "value": fact.value,
        "basis": evidence.basis.value,
        "reason": evidence.reason or None,
        **_place(evidence.at),
    }


def _place(at: At | None) -> dict[str, JSON]:
    if at is None:
        return {"file": None, "line": None, "key": None}
    return {"file": at.file, "line": at.line, "key": at.key}


COMMANDS: Final = (import_,)
