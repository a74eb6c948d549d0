"""The traits of repmgr."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast.plugins.postgres.traits import SERVER_TRAITS

TRAITS: Final = replace(SERVER_TRAITS, builds=("postgres", "repmgr"))
