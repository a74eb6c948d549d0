"""An attached cluster in a temporary copy of a Compose project. Outlast owns the copy, so no safety guard applies."""

from typing import Final

RECORD: Final = "containers.json"
"""The name of the file in the lab's directory that lists the cluster's containers."""
