"""Edits the YAML variables of Autobase and Pigsty, two Ansible-based installers of Patroni clusters."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from pydantic import JsonValue

from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.yaml_editing import mappings_in, with_values
from outlast._internal.postgres.editing.editor import (
    ConfigEditor,
    SettingsChange,
    Texts,
    plain_value,
    untested,
)
from outlast._internal.postgres.editing.postgresql_conf import needs_restart
from outlast._internal.systems.patroni.editing.changes import parameter_checks
from outlast._internal.systems.patroni.editing.files import (
    BOOTSTRAP_DCS,
    PatroniEditor,
    dynamic_settings,
    node_settings,
    placed,
)
from outlast._internal.systems.patroni.editing.restarts import restart_postgresql, with_ctl_config
from outlast._internal.systems.patroni.importers.ansible import is_ini
from outlast._internal.systems.patroni.importers.inventory import RENDERED

_WATCHDOG_MODE = ("watchdog", "mode")


def _watchdog(change: SettingsChange) -> dict[str, JsonValue]:
    mode = node_settings(change).get(_WATCHDOG_MODE)
    return {} if mode is None else {"patroni_watchdog_mode": mode}


class AutobaseEditor(ConfigEditor):
    """The editor of Autobase's inventories and files of variables."""

    formats = ("autobase",)

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Yield alternative edits, one for each YAML mapping in which the Ansible variables could be set.

        The mappings that already define the most of the changed variables come first.
        """
        variables = _watchdog(change)
        for path, value in dynamic_settings(change).items():
            names = [name for name, to in RENDERED.items() if to in (path, (*BOOTSTRAP_DCS, *path))]
            variables |= dict.fromkeys(names[:1], value)
        found = [
            (source, root, mapping)
            for source in sources
            if not is_ini(source) and source.is_yaml() and list(source.documents())
            for root, mapping in mappings_in(dict(source.yaml().data))
            if root[-1:] == ("vars",) or (not root and "all" not in mapping)
        ]
        wanted = {*variables, *(["postgresql_parameters"] if change.parameters else [])}
        for source, root, mapping in sorted(found, key=lambda entry: -len(wanted & entry[2].keys())):
            values = placed(mapping, (), {(name,): value for name, value in variables.items()})
            values |= _parameters(mapping.get("postgresql_parameters"), change)
            yield {source.file: with_values(source.text, {(*root, *k): v for k, v in values.items()})}

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the rollout steps.

        The watchdog mode is changed before the playbook runs. If Patroni picked up the new mode through a reload, it
        could demote the primary or prevent a failover.
        """
        watchdog = change.only(path for path in change.settings if "watchdog" in path[:2])
        steps = [
            *PatroniEditor().steps(watchdog),
            untested(
                "Apply the change to the running cluster with Autobase's config_pgcluster.yml playbook."
            ),
            *(restart_postgresql(change) if needs_restart(change) else []),
            *parameter_checks(change),
        ]
        return with_ctl_config(steps)


def _parameters(listed: JsonValue, change: SettingsChange) -> dict[Path, JsonValue]:
    """Return the values that update or append entries in an existing ``postgresql_parameters`` list.

    If the list is missing, nothing is added. A new list would replace Autobase's entire default list.
    """
    if not isinstance(listed, list):
        return {}
    names = [entry.get("option") if isinstance(entry, dict) else None for entry in listed]
    values: dict[Path, JsonValue] = {}
    for name, value in change.parameters.items():
        if name in names:
            values["postgresql_parameters", names.index(name), "value"] = plain_value(value)
        else:
            values["postgresql_parameters", len(names)] = {"option": name, "value": plain_value(value)}
            names.append(name)
    return values


class PigstyEditor(ConfigEditor):
    """The editor of pigsty.yml.

    It leaves the synchronous mode and the timeouts alone, because Pigsty's variables for them also change
    several other settings.
    """

    formats = ("pigsty",)

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Yield an edit of each mapping of variables whose ``pg_cluster`` names this cluster."""
        values: dict[Path, JsonValue] = {(name,): value for name, value in _watchdog(change).items()}
        values |= {("pg_parameters", name): value for name, value in change.parameters.items()}
        if lag := change.settings.get(("patroni", "maximum_lag_on_failover")):
            values["pg_rpo",] = lag
        for source in sources:
            for root, mapping in mappings_in(dict(source.yaml().data)):
                if mapping.get("pg_cluster") == change.before.name:
                    own = {(*root, *path): value for path, value in values.items()}
                    yield {source.file: with_values(source.text, own, shared=False)}

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the steps for a running cluster. Editing pigsty.yml does not change its nodes."""
        return [
            untested(
                "Pigsty applies these variables only to new nodes. The next steps change the running cluster."
            ),
            *PatroniEditor().steps(change),
        ]
