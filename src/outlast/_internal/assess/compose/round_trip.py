"""Converts Compose's JSON output to a configuration that means the same when Compose reads it back.

Source: the JSON tags and ``MarshalJSON`` methods in compose-go's ``types`` package.
"""

from __future__ import annotations

import json
import re
from typing import Any, Final

from outlast._internal.assess.compose.isolation_keys import ComposeModel

_SPECIAL_IN_YAML: Final = re.compile(r"[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")


def parse_model(output: bytes) -> ComposeModel:
    """Parse the output of ``docker compose config --format json``, and restore what that format changes."""
    model: ComposeModel = json.loads(output, object_pairs_hook=_with_literal_keys)
    services = model["services"] = model.get("services") or {}
    for service in services.values():
        _restore_zero_limits(service)
        if service.get("memswap_limit") == "-1":  # Compose 2.33 reads this only as a number
            service["memswap_limit"] = -1
        _restore_zero_limits(service.get("build", {}))
        for devices in service.get("blkio_config", {}).values():
            if isinstance(devices, list):  # printed with Go's field names
                devices[:] = [{key.lower(): value for key, value in device.items()} for device in devices]
        # An optional dependency on a service of an inactive profile is printed, but that service is not.
        for name in set(service.get("depends_on", ())).difference(services):
            del service["depends_on"][name]
    for config in model.get("configs", {}).values():
        if not any(config.get(source) for source in ("file", "environment", "external")):
            config.setdefault("content", "")
    return model


def serialize_model(model: ComposeModel) -> bytes:
    """Return JSON for Compose's YAML parser, which accepts neither surrogate pairs nor raw control characters."""
    text = json.dumps(model, ensure_ascii=False)
    return _SPECIAL_IN_YAML.sub(lambda match: f"\\u{ord(match[0]):04x}", text).encode()


def _with_literal_keys(pairs: list[tuple[str, Any]]) -> ComposeModel:
    """Compose doubles every dollar sign that it prints, but undoes that only in values."""
    return {key.replace("$$", "$"): value for key, value in pairs}


def _restore_zero_limits(section: ComposeModel) -> None:
    for name, limit in section.get("ulimits", {}).items():
        if isinstance(limit, dict):
            section["ulimits"][name] = {"soft": 0, "hard": 0} | limit if limit else 0
