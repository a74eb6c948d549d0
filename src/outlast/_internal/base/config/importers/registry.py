"""The registry of importers, and the detection of a file's format."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.formats.base import UnknownFormatError
from outlast._internal.base.config.importers.base import At, Source
from outlast._internal.base.config.importers.importer import Importer
from outlast._internal.base.registry import Registry

IMPORTERS: Final[Registry[Importer]] = Registry("importers", Importer)
"""The importers that plugins provide, by name."""

_WORKLOAD: Final = re.compile(r"""^[ \t-]*kind:[ \t]*["']?(StatefulSet|Deployment|DaemonSet|Pod)\b""", re.M)
_KIND: Final = re.compile(r"""^kind:[ \t]*["']?(\w{1,63})""", re.M)
_BLOCK_TEXT: Final = re.compile(r"^( *)(\w[^\n:]*: +[|>][-+]?[ \t\r]*\n)(?:\1 .*\n?|[ \t\r]*\n)*", re.M)
_FROM_A_POD: Final = (
    "copy the manager's configuration out of a running pod (kubectl exec POD -- cat FILE) "
    "and import that, with --nodes for the number of replicas"
)


def by_rank() -> list[Importer]:
    """Return the importers in the order in which they are tried."""
    return sorted(IMPORTERS.values(), key=lambda importer: importer.rank)


def importer_of(source: Source, format_: str | None) -> Importer:
    """Return the importer for a file. Raises ConfigError if the format is unknown.

    Args:
        format_: The format that the user specified, or None to detect it.
    """
    if format_ is not None:
        return IMPORTERS[format_]
    kinds = _KIND.findall(source.text) if re.search(r"^apiVersion:", source.text, re.M) else []
    # A Kubernetes manifest may embed whole files, such as patroni.yml, as YAML block scalars. Remove them, so that
    # the manifest is not mistaken for one of those files.
    outer = replace(source, text=_BLOCK_TEXT.sub(r"\1\2", source.text)) if kinds else source
    importer = next((candidate for candidate in by_rank() if _fits(candidate, outer)), None)
    if importer is None:
        if re.search(r"^(system|nodes)\s*:", source.text, re.M):
            raise At(source.file, None, "").error(
                "this is already an Outlast cluster file",
                hint="use it directly with 'outlast validate' or 'outlast up'",
            )
        if workload := _WORKLOAD.search(source.text):
            raise At(source.file, source.text.count("\n", 0, workload.start()) + 1, "").error(
                f"cannot import a plain Kubernetes {workload[1]}; only operator manifests and Helm values are "
                "supported",
                hint=_FROM_A_POD,
            )
        if kinds:
            raise At(source.file, None, "").error(
                "no supported Kubernetes resource found; the file contains only "
                f"{', '.join(dict.fromkeys(kinds[:20]))}",
                hint=_FROM_A_POD,
            )
        if source.file.endswith((".yaml", ".yml")):
            for part in source.documents():
                part.yaml()  # report invalid YAML, which may be why no importer matched
            if "values" in source.name:
                raise At(source.file, None, "").error(
                    "these values belong to a Helm chart that Outlast does not recognise",
                    hint="if the chart deploys an operator's resource, import the output of helm template; otherwise "
                    f"{_FROM_A_POD}",
                )
        raise UnknownFormatError(
            "cannot detect the file format",
            file=source.file,
            hint=f"specify it with --format: {', '.join(known.name for known in by_rank())}",
        )
    return importer


def _fits(importer: Importer, source: Source) -> bool:
    with IMPORTERS.skip_if_broken(importer.name):
        if importer.fits(source):
            return True
    return False
