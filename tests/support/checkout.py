"""The root of the repository, for tests that read its examples, manual or sample files."""

from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[2]
