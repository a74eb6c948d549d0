"""Gives the importers Patroni's files as the deployment's parser and model read them."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.document import Document, dotted
from outlast._internal.base.config.importers.base import At, Source, shown
from outlast._internal.deployment.formats.patroni import parse_bool
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.yaml import read_yaml, settings_of
from outlast._internal.deployment.model.patroni_local import REJOIN_SWITCHES, PatroniLocalConfig
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.walk import Walk, located_document

_TRUE_UNLESS_EMPTY: Final = (*REJOIN_SWITCHES, "nofailover", "noloadbalance", "clonefrom", "nosync")


def yaml_document(source: Source, draft: Draft, kind: str = "patroni") -> Document:
    """Parse a file, and warn of duplicate keys and of strings that only look false. Raises ConfigError."""
    file = read_yaml(source, kind)
    for key in file.repeated:
        text = f"duplicate key {shown(key.key)}: only the last value counts, in your cluster and in the lab"
        draft.warn(At(source.file, key.line, key.key), text, harmless=True)
    lines = {setting.path: setting.line or 1 for setting in file.entries.values()}
    document = located_document(source.file, file.data, lambda *path: lines.get(path, 1))
    for setting in file.entries.values():
        if setting.path[-1] in _TRUE_UNLESS_EMPTY and setting.value and parse_bool(setting.value) is False:
            warn_of_quoted_switch(draft, At(source.file, setting.line, dotted(setting.path)), setting.value)
            document = document.with_value(setting.path, True, document.place(setting.path))
    return document


def warn_of_quoted_switch(draft: Draft, at: At, value: object) -> None:
    """Warn that a value which looks false is true."""
    draft.warn(at, f"Patroni treats the quoted string {value!r} as true, and so does the lab", harmless=True)


def local_model(walk: Walk) -> PatroniLocalConfig:
    """Return the model of the node's configuration that ``walk`` reads."""
    return PatroniLocalConfig(settings_of(walk.get_unseen(), FileSetting("patroni", walk.at().file), {}))
