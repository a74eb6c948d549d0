"""Provides the constants that the modules ``outlast.suites.catalog.NAME`` had in earlier releases.

See ``moved.txt``.
"""

from __future__ import annotations

from types import SimpleNamespace

from outlast.experiments.suites.definition import SUITES, declared_suite


def __getattr__(module: str) -> SimpleNamespace:
    name = module.replace("_", "-")
    if name not in SUITES:
        raise AttributeError(f"the suite {name} does not exist")
    suite = declared_suite(name)
    return SimpleNamespace(**{key.upper(): getattr(suite, key) for key in suite.__dataclass_fields__})
