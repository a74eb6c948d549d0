"""The queries that run on the user's servers, and also on labs and copies. They need no privileges."""

from __future__ import annotations

from typing import Final

ROLE_SETTINGS: Final = """
SELECT json_build_object('role', coalesce(rolname, ''), 'database', coalesce(datname, ''),
  'name', split_part(entry, '=', 1), 'value', substr(entry, strpos(entry, '=') + 1))
FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole LEFT JOIN pg_database d ON d.oid = setdatabase,
  unnest(setconfig) entry
WHERE strpos(split_part(entry, '=', 1), '.') = 0
ORDER BY split_part(entry, '=', 1) <> 'synchronous_commit', rolname, datname LIMIT 1000
"""
"""Returns each ``RoleSetting``. Names with a dot belong to an extension or an application, and can hold secrets."""

RESTRICTED_FUNCTIONS: Final = """
SELECT oid::regprocedure::text AS signature, oid FROM pg_proc
WHERE pronamespace = 'pg_catalog'::regnamespace AND proacl IS NOT NULL
"""

ROLES: Final = f"""
WITH restricted AS MATERIALIZED ({RESTRICTED_FUNCTIONS})
SELECT json_agg(json_build_object('name', rolname,
  'attributes', array_remove(ARRAY[
    CASE WHEN rolsuper THEN 'SUPERUSER' END, CASE WHEN rolinherit THEN 'INHERIT' END,
    CASE WHEN rolcanlogin THEN 'LOGIN' END, CASE WHEN rolreplication THEN 'REPLICATION' END], NULL),
  'member_of', array(SELECT DISTINCT pg_get_userbyid(roleid) FROM pg_auth_members WHERE member = r.oid ORDER BY 1),
  'functions', array(
    SELECT signature FROM restricted f
    WHERE NOT rolsuper AND has_function_privilege(r.oid, f.oid, 'EXECUTE') ORDER BY 1),
  'barred_databases', array(
    SELECT datname FROM (SELECT * FROM pg_database WHERE NOT datistemplate ORDER BY oid LIMIT 100) d
    WHERE NOT has_database_privilege(r.oid, d.oid, 'CONNECT') ORDER BY 1),
  'connection_limit', rolconnlimit, 'is_expired', coalesce(rolvaliduntil < now(), false)) ORDER BY rolname)
FROM pg_roles r WHERE rolname !~ '^pg_'
"""
"""Returns one list with each ``RoleFact``."""

UNLOGGED: Final = """
SELECT current_database() || '.' || oid::regclass FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r' LIMIT 1
"""
