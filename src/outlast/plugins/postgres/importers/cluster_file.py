"""Writes an imported cluster as a cluster file, after the checks of ``outlast validate``."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from outlast.clusters.spec_refusal import spec_refusal
from outlast.config.writing import written
from outlast.errors import ConfigError
from outlast.plugins.postgres.datasets.load import check_dataset
from outlast.plugins.postgres.importers.evidence import Basis, Caveat
from outlast.plugins.postgres.importers.importing import Imported
from outlast.plugins.postgres.importers.this_machine import ThisMachine
from outlast.systems.registry import system


def checked(imported: Imported, files: Sequence[str]) -> Imported:
    """Return the import, with a warning if this machine lacks a program for it.

    Raises ConfigError if ``outlast validate`` would refuse the cluster.
    """
    spec = imported.spec
    check_dataset(spec)
    if refusal := spec_refusal(spec):
        raise ConfigError(
            f"a lab cannot run this cluster: {refusal}",
            file=files[0],
            hint="change it with --set KEY=VALUE, --nodes or --system",
        )
    if spec.version is not None and ThisMachine().major(spec.version) is None:
        text = f"this machine lacks PostgreSQL {spec.version}: outlast install postgresql {spec.version}"
    elif reason := system(spec.system).unavailable_reason(spec):
        text = f"this machine cannot run the cluster yet: {reason}"
    else:
        return imported
    return replace(imported, warnings=(*imported.warnings, Caveat(None, text)))


def cluster_text(imported: Imported, files: Sequence[str]) -> str:
    """Return the cluster file. Comments at its top hold the warnings and the facts that were not read."""
    comments = [
        f"Made by outlast import from {', '.join(files)}.",
        *(
            f"{fact.name}: {fact.value} [{fact.source}]"
            for fact in imported.facts
            if fact.evidence.basis is not Basis.READ
        ),
        *(f"warning: {warning}" for warning in imported.warnings),
    ]
    return "".join(f"# {_one_line(comment)}\n" for comment in comments) + written(imported.spec)


def _one_line(text: str) -> str:
    """Keep a user's text inside its comment."""
    return "".join(char if char.isprintable() else " " for char in text)
