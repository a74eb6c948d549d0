"""Changes the environment of the database services in a Compose file."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.compose.long_form import as_mapping
from outlast._internal.deployment.formats.yaml_editing import with_values
from outlast._internal.postgres.editing.editor import ConfigEditor, SettingsChange, Texts, plain_value
from outlast._internal.translate.compose.steps import (
    FIND_OPTIONS,
    ONE_AT_A_TIME,
    dry_run_step,
    placeholder_command,
)

_PRECAUTIONS: Final = (
    "Check that the data is on a volume. Recreate each database container, standbys first. "
    f"{ONE_AT_A_TIME}. Recreating the primary stops writes and can cause a failover, so switch over before that"
)
RECREATE: Final = (
    f"{_PRECAUTIONS}: {placeholder_command('up', '-d', '--force-recreate', '--no-deps', 'SERVICE')}"
)
"""The step has a placeholder, because imported files do not show how their project was started."""
BEFORE_RECREATE: Final = (FIND_OPTIONS, dry_run_step(placeholder_command))


class ComposeEditor(ConfigEditor):
    """Edits the environment variables that Bitnami's PostgreSQL images share. Mounted files have their own editors."""

    formats = ("compose",)

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """If ``sync`` has changed, yield Compose files that set the number and the mode of synchronous standbys."""
        if change.changes_sync:
            spec = change.after
            variables: dict[str, JsonValue] = {
                "POSTGRESQL_NUM_SYNCHRONOUS_REPLICAS": 0 if spec.sync == "off" else spec.sync_standbys
            }
            if "quorum" in (spec.sync, change.before.sync):
                variables["POSTGRESQL_SYNCHRONOUS_REPLICAS_MODE"] = (
                    "ANY" if spec.sync == "quorum" else "FIRST"
                )
            if all("bitnami" in source.text for source in sources):
                yield with_variables(sources, change, variables)

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the steps that apply the change and verify it.

        The verification is needed because an existing data directory may keep its old settings.
        """
        return [
            *BEFORE_RECREATE,
            RECREATE,
            "Check the result on the primary: SHOW synchronous_standby_names;",
        ]


def with_variables(
    sources: Sequence[Source], change: SettingsChange, variables: Mapping[str, JsonValue]
) -> Texts:
    """Return the files' texts with the variables set in each service that was imported as a node."""
    nodes = {(at.file, at.line) for at in change.origins.get(("nodes",), ())}
    texts = {}
    for source in sources:
        document, text = source.yaml(), source.text
        for name in as_mapping(document.data.get("services")):
            if (source.file, document.place(("services", name)).line) in nodes:
                for variable, value in variables.items():
                    text = with_values(
                        text, _entry(Source(source.file, text), name, variable, plain_value(value))
                    )
        texts[source.file] = text
    return texts


def _entry(source: Source, service: str, variable: str, value: str) -> dict[Path, JsonValue]:
    """Return the edit that sets a variable. ``environment`` can be a mapping or a list of NAME=VALUE."""
    path = ("services", service, "environment")
    environment = as_mapping(as_mapping(source.yaml().data.get("services")).get(service)).get("environment")
    if not isinstance(environment, list):
        return {(*path, variable): value}
    names = [str(entry).partition("=")[0] for entry in environment]
    return {(*path, names.index(variable) if variable in names else len(names)): f"{variable}={value}"}
