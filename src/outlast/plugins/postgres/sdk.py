"""The public API for writing a plugin for a PostgreSQL cluster manager.

``sdk.pyi`` lists the exported names. Each is imported on first use.
"""

from outlast._internal.base.stubs import stub_exports

__getattr__, __dir__ = stub_exports(__name__, __file__)
