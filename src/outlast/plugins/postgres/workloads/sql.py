"""The parts of a SQL workload's statements."""

from outlast._internal.postgres.workloads.sql import READ_BY as READ_BY
from outlast._internal.postgres.workloads.sql import SERVED_BY as SERVED_BY
from outlast._internal.postgres.workloads.sql import TxnStep as TxnStep
from outlast.moved import keep_released_names

keep_released_names(__name__)
