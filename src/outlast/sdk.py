"""The public interface for plugins. docs/contributing/plugins.md walks through a complete plugin.

``sdk.pyi`` lists the names, for type checkers and for this module. Each is imported when it is first used, so that
``from outlast.sdk import Plugin`` costs no more than the registry.
"""

from functools import cache
from importlib import import_module
from pathlib import Path


@cache
def _modules() -> dict[str, str]:
    """Return the module of each name, from the stub's lines of ``from MODULE import NAME as NAME``."""
    lines = Path(__file__).with_suffix(".pyi").read_text(encoding="utf-8").splitlines()
    return {line.split()[3]: line.split()[1] for line in lines if line.startswith("from ")}


def __getattr__(name: str) -> object:
    if name == "__all__":
        return list(_modules())
    if name not in _modules():
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(_modules()[name]), name)


def __dir__() -> list[str]:
    return sorted(_modules())
