"""The names that the workload ``cdc`` and its consumers share."""

from typing import Final

SLOT: Final = "outlast_cdc"
PUBLICATION: Final = "outlast_cdc"
