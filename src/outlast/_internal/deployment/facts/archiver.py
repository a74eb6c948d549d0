"""Recognises a WAL archiver whose failures pg_stat_archiver does not count.

If archive_command is killed, or exits with a code above 125 as for a missing program, the archiver itself exits
without counting a failure. It is restarted at most every ten seconds. A command that hangs is not counted either.

Source: PostgreSQL documentation, "Setting Up WAL Archiving".
"""

from __future__ import annotations

from typing import Final

STALLED_FILE: Final = """
SELECT left(name, -length('.ready'))
FROM pg_stat_archiver, pg_ls_archive_statusdir(), (
  SELECT current_setting('server_version_num')::int >= 140000 AND pg_has_role('pg_read_all_stats', 'usage')
    AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'archiver') AS has_exited) process
WHERE name LIKE '%.ready'
  AND CASE current_setting('archive_mode') WHEN 'always' THEN true WHEN 'on' THEN NOT pg_is_in_recovery() END
  AND clock_timestamp() - greatest(modification, last_archived_time)
    > CASE WHEN has_exited THEN interval '2 s' ELSE interval '60 s' END
ORDER BY modification, name LIMIT 1
"""
"""A query for the oldest file that has waited for a minute in which nothing was archived. It needs pg_monitor.

An archiver that is working through a backlog is therefore not stalled. Two seconds are enough if the archiver has
exited, which pg_stat_activity shows from PostgreSQL 14 onwards.
"""
