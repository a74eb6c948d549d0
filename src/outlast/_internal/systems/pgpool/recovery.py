"""The two SQL functions that Pgpool-II calls on the primary for online recovery (``pcp_recovery_node``).

Pgpool-II provides them in the extension pgpool_recovery, which the PostgreSQL build from PyPI lacks. That extension
only runs a script, so it is easy to replace. These functions have the same signatures. ``pgpool_recovery`` runs
Outlast's recovery script, and passes it the addresses on standard input, never through a shell.

Source: ``start_recovery()`` and sql/pgpool-recovery in Pgpool-II 4.3.5.
"""

from __future__ import annotations

from typing import Final

from outlast._internal.systems.pgpool.settings import COMMAND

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
