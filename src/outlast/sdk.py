"""The public interface for plugins. docs/contributing/plugins.md walks through a complete plugin.

``sdk.pyi`` lists the names, for type checkers and for this module. Each is imported when it is first used, so that
``from outlast.sdk import Plugin`` costs no more than the registry.
"""

from outlast._stubs import stub_exports

__getattr__, __dir__ = stub_exports(__name__, __file__)
