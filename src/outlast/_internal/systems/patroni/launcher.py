"""Runs Patroni in a lab, after importing it as the launcher on a sealed host does.

Half of Patroni's import time goes to its own list of PostgreSQL's parameters, so that list is read with the compiled
YAML parser. This file imports nothing from Outlast, because Patroni's helper process also runs it.
"""

import gc
import sys
from importlib import import_module


def _import_parameters() -> None:
    yaml = vars(import_module("yaml"))
    usual = yaml["SafeLoader"]
    yaml["SafeLoader"] = yaml.get("CSafeLoader", usual)
    try:
        import_module("patroni.postgresql")
    finally:
        yaml["SafeLoader"] = usual
    gc.freeze()  # skips the collection at the helper's exit


def main() -> None:
    """Run Patroni with the arguments in ``sys.argv``."""
    # Patroni starts PostgreSQL through multiprocessing, whose new interpreter first runs the file of ``__main__``.
    sys.modules["__main__"].__file__ = __file__
    import_module("patroni.__main__").main()


_import_parameters()
