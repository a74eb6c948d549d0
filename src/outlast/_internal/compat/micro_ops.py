"""The defaults of the transaction workloads' parameters, as earlier releases listed them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.postgres.workloads.micro_ops import PARAMETERS

PARAMS: Final[Mapping[str, int]] = {parameter.name: parameter.default for parameter in PARAMETERS}
