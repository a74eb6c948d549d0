"""An attached cluster in a scratch Compose project. Outlast owns the project, so no safety guard applies."""

from typing import Final

RECORD: Final = "containers.json"
"""The name of the file in the lab's directory that lists the cluster's containers."""
