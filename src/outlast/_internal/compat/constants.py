"""Constants of earlier releases that Outlast does not use."""

from __future__ import annotations

from typing import Final

SSH_PORT: Final = 22


VERDICT_WORDS: Final = {
    "pass": "Every check passed.",
    "fail": "At least one check failed.",
    "unknown": "At least one check could not reach a verdict.",
    "invalid": "The run did not go as planned, so it proves nothing.",
}
