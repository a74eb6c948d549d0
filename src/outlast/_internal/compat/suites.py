"""Keeps imports of the former modules ``outlast.suites.catalog.NAME`` working.

Each attribute of this module has the constants of one former module. ``moved.txt`` redirects the old imports here.
"""

from __future__ import annotations

from types import SimpleNamespace

from outlast._internal.experiments.suites.definition import SUITES, declared_suite


def __getattr__(module: str) -> SimpleNamespace:
    name = module.replace("_", "-")
    if name not in SUITES:
        raise AttributeError(f"the suite {name} does not exist")
    suite = declared_suite(name)
    return SimpleNamespace(**{key.upper(): getattr(suite, key) for key in suite.__dataclass_fields__})
