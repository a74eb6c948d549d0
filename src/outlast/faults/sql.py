"""The released names of ``outlast.plugins.postgres.faults.sql_fault``."""

from outlast.plugins.postgres.faults.sql_fault import TIMEOUT_S, SqlFault, rows
from outlast.plugins.postgres.faults.sql_fault import one_row as one

__all__ = ["TIMEOUT_S", "SqlFault", "one", "rows"]
