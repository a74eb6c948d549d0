"""``outlast doctor``: checks this machine for what Outlast needs or, with --lab, diagnoses a lab's cluster."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING, Final

import click

from outlast._internal.frontends.cli.console import OUT
from outlast._internal.frontends.cli.options import json_option
from outlast._internal.frontends.cli.output import EXIT_CODES, asynchronous, print_json
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters.cluster_checks import examine
from outlast._internal.lab.clusters.diagnosis import CheckState, Diagnosis, is_well
from outlast._internal.lab.clusters.machine_checks import examine_machine
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.report.literal import literal_text

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON

_STYLES: Final = {
    CheckState.OK: "green",
    CheckState.NOTE: "yellow",
    CheckState.MISSING: "yellow",
    CheckState.BAD: "bold red",
    CheckState.UNSEEN: "magenta",
}


@click.command()
@click.option("--lab", metavar="L", help="Diagnose this lab's cluster instead of this machine.")
@json_option
@asynchronous
async def doctor(lab: str | None, as_json: bool) -> int:
    """Check this machine or a lab for problems, and suggest fixes."""
    diagnoses = await examine_machine() if lab is None else await examine(lookup.attach(lab, lookup.LOOK))
    if as_json:
        checks: list[JSON] = [asdict(diagnosis) for diagnosis in diagnoses]
        print_json({"lab": lab, "well": is_well(diagnoses), "checks": checks})
    else:
        for diagnosis in diagnoses:
            OUT.print(
                literal_text(f"{diagnosis.state:<8}", _STYLES[diagnosis.state])
                + literal_text(f"{diagnosis.check}: {diagnosis.said}")
            )
            if diagnosis.remedy:
                OUT.print(literal_text(f"        → {diagnosis.remedy}"))
        OUT.print(literal_text(f"\n{_conclusion(diagnoses, lab)}", "bold"))
    if any(diagnosis.state is CheckState.BAD for diagnosis in diagnoses):
        return EXIT_CODES[Verdict.FAIL]
    return EXIT_CODES[Verdict.PASS if is_well(diagnoses) else Verdict.UNKNOWN]


def _conclusion(diagnoses: Sequence[Diagnosis], lab: str | None) -> str:
    subject = "This machine" if lab is None else f"Lab {lab}"
    well = "is ready to run drills" if lab is None else "has no problems"
    for state, text in (
        (CheckState.BAD, "has problems. Fix these first"),
        (CheckState.UNSEEN, "could not be fully checked. Not checked"),
        (CheckState.MISSING, f"{well}. Optional parts that are missing"),
    ):
        if names := dict.fromkeys(diagnosis.check for diagnosis in diagnoses if diagnosis.state is state):
            return f"{subject} {text}: {', '.join(names)}."
    return f"{subject} {well}."


COMMANDS: Final = (doctor,)
