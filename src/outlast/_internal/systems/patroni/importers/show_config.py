"""Imports the output of ``patronictl show-config``, the live settings that supersede ``bootstrap.dcs``."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

from outlast._internal.base.config.document import Document
from outlast._internal.base.config.importers.base import Source
from outlast._internal.systems.patroni.importers.documents import (
    yaml_document,
)
from outlast._internal.systems.patroni.importers.dynamic import KEYS, defaults, dynamic
from outlast._internal.systems.patroni.importers.servers import LIVE_CLAIM, live_config
from outlast._internal.systems.patroni.importers.wiring import record_rules
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.walk import Walk

_OTHER_FILES: Final = ("scope", "name", "bootstrap", "restapi", "services", "kind", "system", "nodes", "all")


class ShowConfigImporter:
    """Reads what ``patronictl show-config`` prints, or the same as JSON from the REST API's ``/config``."""

    name = "patronictl"
    rank = 5  # must run before every importer that reads bootstrap.dcs

    def fits(self, source: Source) -> bool:
        """Return whether the file has dynamic settings at its top level, and no node-specific sections."""
        if source.text.lstrip().startswith("{"):
            keys = set(re.findall(r'"(\w+)"\s*:', source.text)) - {"name"}
        else:
            keys = set(re.findall(r"^(\w+):", source.text, re.M))
        # Exclude Autobase's variable files, which use the same names for the synchronous settings.
        is_ansible = any(key.startswith(("patroni_", "postgresql_", "ansible_")) for key in keys)
        is_certain = any(not key.startswith("synchronous_") for key in keys & {*KEYS, "postgresql"})
        return is_dynamic_config(keys) and is_certain and not is_ansible and keys != {"ttl"}

    def read(self, source: Source, draft: Draft) -> None:
        """Import the file as the cluster's live dynamic configuration."""
        read_live_config(yaml_document(source, draft, "patronictl"), source.file, draft)


def is_dynamic_config(keys: Collection[str]) -> bool:
    """Return whether these top-level keys are those of a dynamic configuration."""
    return any(key in keys for key in KEYS) and not any(key in keys for key in _OTHER_FILES)


def read_live_config(document: Document, file: str, draft: Draft) -> None:
    """Import the live dynamic configuration into ``draft``.

    Raises ConfigError if a live configuration was already imported, if the document is a node's own configuration
    file, or if ``draft`` already has nodes.
    """
    walk = Walk(document, draft, file)
    if (earlier := live_config(draft)) is not None:
        raise walk.at().error(
            f"a live configuration was already read from {earlier.file}",
            hint="specify only one file with the output of patronictl show-config",
        )
    if any(key in document.data for key in ("scope", "bootstrap", "restapi")):
        raise walk.at().error(
            "is a node's configuration file, not the output of patronictl show-config", hint="omit --format"
        )
    if draft.nodes:
        raise walk.at().error(
            "is the output of patronictl show-config, not a node's configuration file", hint="omit --format"
        )
    draft.claim("patroni", LIVE_CLAIM, walk.at())
    dynamic(walk)
    if walk.get_unseen("postgresql", "pg_hba"):
        record_rules(walk, ("postgresql", "pg_hba"), None)
    walk.rest("not a Patroni dynamic configuration setting")
    defaults(draft)
