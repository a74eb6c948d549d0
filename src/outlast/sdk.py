"""The public interface for plugins. docs/contributing/plugins.md walks through a complete plugin.

``sdk.pyi`` lists the exported names, both for type checkers and for this module. Each name is imported when it is
first used, so that ``from outlast.sdk import Plugin`` stays fast.
"""

from outlast._internal.base.stubs import stub_exports

__getattr__, __dir__ = stub_exports(__name__, __file__)
