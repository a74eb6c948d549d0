"""Turns cluster and drill files into frozen, validated values.

    preset or file ─▶ document ─▶ with --set ─▶ validated ─▶ ClusterSpec, DrillSpec

``loader`` is the entry point. ``document`` parses text and records line numbers, ``overrides`` applies ``--set``,
and ``validate`` returns a model or raises a ConfigError with file, key and line. ``cluster`` and ``drill`` define
the models. Plugins extend the models through ``sections``, ``traits`` and ``choices``.

The package's names are imported on first use (PEP 562). This keeps commands that only inspect a running lab from
loading the YAML parser and the drill models. ``__init__.pyi`` lists them.
"""

from outlast._internal.base.stubs import stub_exports

__getattr__, __dir__ = stub_exports(__name__, __file__)
