"""The key under which a run stores extra settings for the rules that find a failure's cause in the logs."""

from __future__ import annotations

from typing import Final

RULE_SETTINGS: Final = "rule_settings"
"""A key in a run's ``notes``.

Its value holds settings that are not in the cluster file. The rules that search the logs for a failure's cause need
these settings.
"""

ON_HOST: Final = "@"
"""Separates the name of a setting that differs between hosts from a host's name, as in ``postgresql.fsync@db1``."""
