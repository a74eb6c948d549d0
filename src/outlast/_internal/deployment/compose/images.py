"""Patterns for common images: the PostgreSQL version in tags and package names, and the directories that exist."""

from __future__ import annotations

import re
from typing import Final

VERSION_NUMBER: Final = r"(9\.\d|[12]\d(?:\.\d{1,2})?)(?!\d)"
VERSION_IN_TAG: Final = re.compile(
    rf"(?:spilo-(?:cdp-)?|(?<![a-z])pg-?|(?:postgres|postgis|pgsql|percona)[\w-]*:(?:(?:ubi|centos)\d+-)?|postgres(?:ql)?-?){VERSION_NUMBER}"
)
VERSION_IN_PACKAGE: Final = re.compile(rf"\bpostgresql-?{VERSION_NUMBER}")

IMAGE_DIRECTORY: Final = re.compile(
    r"(/|/\.|\.d|/s?bin|^/(opt|etc|tmp|root|srv|mnt|home|usr/local|(etc|var/lib)/postgresql|home/postgres))$"
)
"""Matches ``COPY`` targets that are directories, either by their syntax or because they exist in common images."""
