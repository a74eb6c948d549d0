"""Online recovery: the two functions that ``pcp_recovery_node`` has Pgpool-II call on the primary.

Upstream's extension pgpool_recovery, which PostgreSQL from PyPI lacks, does nothing but run a script. These have its
signatures and run our command; the addresses go to its standard input, never to a shell. Source: Pgpool-II 4.3.5,
start_recovery() and sql/pgpool-recovery.
"""

from __future__ import annotations

from typing import Final

from outlast.plugins.pgpool.settings import COMMAND

DATABASE: Final = "template1"
FUNCTIONS: Final = f"""
CREATE FUNCTION pgpool_recovery(
    script text, host text, data text, primary_port text, node integer, port text, primary_host text
) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('COPY (SELECT %L, %L) TO PROGRAM %L', host, primary_host, 'sh ../{COMMAND} recover');
    RETURN true;
END $$;
-- The first stage has started the server already.
CREATE FUNCTION pgpool_remote_start(host text, data text) RETURNS boolean LANGUAGE sql AS 'SELECT true';
REVOKE ALL ON FUNCTION pgpool_recovery, pgpool_remote_start FROM PUBLIC;
"""
