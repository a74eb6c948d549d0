"""A trigger that rolls back the workload's writes once a logical slot or a publication would pass them on.

A new slot is listed at once, and decodes only the transactions that get their ID later. So a transaction that has an
ID, and then sees no slot, is never decoded. The primary cannot see a standby's slots, so ``side_effects`` polls those.

The first refusal sets a sequence, which no rollback resets. It blocks all later writes, and shows that their errors
are Outlast's own, even if the slot is gone again.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import psycopg

from outlast._internal.base.errors import UnavailableError
from outlast._internal.places.attached.spec import LOAD_NAME, SIDE_EFFECTS
from outlast._internal.postgres.servers.views import Connection

_BLOCKED: Final = f"{LOAD_NAME}.outlast_blocked"
_CHECK: Final = f"{LOAD_NAME}.outlast_check"
_TRIGGER: Final = f"{LOAD_NAME}.outlast_guard"

MESSAGE: Final = "Outlast rolled back its own write"
IS_NEEDED: Final = "SELECT 1 WHERE current_setting('wal_level') = 'logical'"
HAS_BLOCKED: Final = f"SELECT 1 FROM {_BLOCKED} WHERE is_called"
BLOCK: Final = f"SELECT setval('{_BLOCKED}', 1) WHERE NOT pg_is_in_recovery()"
DROP: Final = f"DROP FUNCTION IF EXISTS {_TRIGGER}(), {_CHECK}(oid); DROP SEQUENCE IF EXISTS {_BLOCKED}"

# pg_publication_tables would list every published table at each write.
_IS_PUBLISHED: Final = f"""
EXISTS (SELECT FROM pg_publication WHERE puballtables)
OR EXISTS (SELECT FROM pg_publication_rel WHERE prrelid = written)
OR EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_namespace'::regclass
  AND refobjid = '{LOAD_NAME}'::regnamespace AND classid = to_regclass('pg_catalog.pg_publication_namespace'))
"""
# A slot without a plugin has yet to choose its start. Without a publication, pgoutput sends only logical messages.
_IS_DECODED: Final = """
EXISTS (SELECT FROM pg_replication_slots WHERE database = current_database() AND plugin <> ''
  AND (plugin <> 'pgoutput' OR strpos(current_query(), 'pg_logical_emit_message') > 0))
"""
_CREATE: Final = f"""
CREATE SEQUENCE {_BLOCKED};
CREATE FUNCTION {_CHECK}(written oid) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
  IF EXISTS ({HAS_BLOCKED}) OR {{is_passed_on}} THEN
    PERFORM setval('{_BLOCKED}', 1);
    RAISE '{MESSAGE}, because a new consumer could receive it';
  END IF;
END $$;
CREATE FUNCTION {_TRIGGER}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  PERFORM {_CHECK}(TG_RELID);
  RETURN NULL;
END $$
"""
_CHECK_NOW: Final = f"SELECT {_CHECK}(NULL) FROM txid_current()"
GUARD_TABLES: Final = f"""
DO $$ DECLARE unguarded regclass; BEGIN
  FOR unguarded IN SELECT oid FROM pg_class
    WHERE relnamespace = '{LOAD_NAME}'::regnamespace AND relkind IN ('r', 'p') AND pg_has_role(relowner, 'USAGE')
      AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = pg_class.oid AND tgname = 'outlast_guard')
  LOOP
    EXECUTE 'CREATE TRIGGER outlast_guard AFTER INSERT OR UPDATE OR DELETE OR TRUNCATE ON ' || unguarded
      || ' FOR EACH STATEMENT EXECUTE PROCEDURE {_TRIGGER}()';
    EXECUTE 'ALTER TABLE ' || unguarded || ' ENABLE ALWAYS TRIGGER outlast_guard';
  END LOOP;
END $$
"""


async def install(primary: Connection, *, has_role: bool, allows_slots: bool) -> bool:
    """Create the guard in the workload's schema, and return whether the privileges allowed that.

    Raises psycopg.Error, or UnavailableError if a privilege is missing and slots are not allowed.
    """
    is_passed_on = _IS_PUBLISHED if allows_slots else f"{_IS_PUBLISHED} OR {_IS_DECODED}"
    try:
        async with primary.transaction():
            if has_role:
                await primary.execute(f"SET LOCAL ROLE {LOAD_NAME}")
            for statement in (_CREATE.format(is_passed_on=is_passed_on), GUARD_TABLES, _CHECK_NOW):
                await primary.execute(statement.encode())
    except psycopg.errors.InsufficientPrivilege as error:
        if allows_slots:
            return False
        refusal = UnavailableError(
            f"cannot keep the workload's writes from new logical consumers: {error.diag.message_primary}",
            hint=f"grant that privilege to PUBLIC, or add --allow {SIDE_EFFECTS} to outlast attach",
        )
        refusal.is_skippable = False  # a suite must not skip every drill, and pass
        raise refusal from error
    return True


def guarded_setup(statements: Sequence[str]) -> list[str]:
    """Return a workload's setup as one checked transaction, which also adds the trigger to its tables."""
    return ["BEGIN", _CHECK_NOW, *statements, GUARD_TABLES, _CHECK_NOW, "COMMIT"]
