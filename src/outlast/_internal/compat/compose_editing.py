"""The instruction to recreate containers that earlier releases printed."""

from __future__ import annotations

from typing import Final

from outlast._internal.translate.compose.editing import PRECAUTIONS

RECREATE: Final = f"{PRECAUTIONS}: docker compose up -d --force-recreate --no-deps SERVICE"
"""The step for a project with default files. Reports print a command for the user's own files instead."""
