"""The interface for a PostgreSQL cluster manager. ``sdk.pyi`` lists its names, which are imported on first use."""

from outlast._stubs import stub_exports

__getattr__, __dir__ = stub_exports(__name__, __file__)
