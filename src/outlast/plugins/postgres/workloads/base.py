"""The base class of SQL workloads."""

from outlast._internal.postgres.workloads.base import SqlWorkload as SqlWorkload
from outlast.moved import keep_released_names

keep_released_names(__name__)
