"""The properties of the repmgr system that Outlast can look up without loading the system's code."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast.plugins.postgres import sdk as pg

TRAITS: Final = replace(pg.SERVER_TRAITS, builds=("postgres", "repmgr"))
