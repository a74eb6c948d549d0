"""A name that ``outlast.plugins`` had while it held the built-in plugins."""

from typing import Final

from outlast._internal.plugins import PACKAGES

BUILT_IN: Final = tuple("_stack" if name == "as_written" else name for name in PACKAGES)
