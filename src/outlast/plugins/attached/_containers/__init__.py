"""An attached cluster in a scratch Compose project. The project is Outlast's own, so no guard applies."""

from typing import Final

RECORD: Final = "containers.json"
"""The file in such a cluster's lab that lists its containers."""
