"""The one detector of secrets, and the functions that hide what it finds.

``search.find_secrets`` returns positions. A caller hides the text there, replaces it, or omits the whole value. To
recognise a new form, extend one of the searches, and add a line to ``tests/support/secret_samples.py``.
"""

from outlast._internal.base.secrets.hiding import (
    HIDDEN,
    cut_at_secret,
    hide,
    redacted,
    redacted_arguments,
    redacted_command,
    redacted_log,
    redacted_value,
    secrets_in,
    secrets_of_program,
    without,
)

__all__ = [
    "HIDDEN",
    "cut_at_secret",
    "hide",
    "redacted",
    "redacted_arguments",
    "redacted_command",
    "redacted_log",
    "redacted_value",
    "secrets_in",
    "secrets_of_program",
    "without",
]
