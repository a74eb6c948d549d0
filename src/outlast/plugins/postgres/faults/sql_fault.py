"""The base class and helpers of faults that are injected with SQL."""

from outlast._internal.postgres.faults.sql_fault import SqlError as SqlError
from outlast._internal.postgres.faults.sql_fault import SqlFault as SqlFault
from outlast._internal.postgres.faults.sql_fault import one_row as one_row
from outlast._internal.postgres.faults.sql_fault import rows as rows
from outlast.moved import keep_released_names

keep_released_names(__name__)
