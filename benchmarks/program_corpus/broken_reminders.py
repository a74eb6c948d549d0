"""The old leader carries on without its lock, so two leaders run every scheduled job."""

import logging
import os
import random
import sys
import threading
import time
import uuid

import psycopg

FIXED = "fixed" in sys.argv[1:]
SCHEMA = """
CREATE TABLE IF NOT EXISTS reminder_runs (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now(), node text);
"""
INSERT = "INSERT INTO reminder_runs (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("reminder_runs")


def connect(autocommit=True):
    return psycopg.connect(
        os.environ.get("DATABASE_URL", ""),
        autocommit=autocommit,
        connect_timeout=3,
        tcp_user_timeout=5000,
        keepalives=1,
        keepalives_idle=2,
        keepalives_interval=1,
        keepalives_count=3,
        target_session_attrs="read-write",
    )


class Database:
    """One thread's connection. Any error discards it; the next use opens another."""

    conn = None

    def open(self):
        return connect()

    def close(self):
        if self.conn is not None:
            self.conn.close()
            self.conn = None

    def once(self, sql, args=None):
        try:
            if self.conn is None:
                self.conn = self.open()
            cursor = self.conn.execute(sql, args)
            return cursor.fetchall() if cursor.description else []
        except psycopg.Error:
            self.close()
            raise

    def retry(self, sql, args=None):
        """Run a statement that is safe to repeat, waiting out any outage."""
        while True:
            try:
                return self.once(sql, args)
            except (psycopg.OperationalError, psycopg.errors.ReadOnlySqlTransaction) as error:
                log.warning("database unavailable: %s", error)
                time.sleep(random.uniform(0.5, 1.5))


def spawn(target, *args):
    thread = threading.Thread(target=target, args=args, daemon=True)
    thread.start()
    return thread


def node(name):
    leader = False
    while True:
        try:
            with connect() as conn:
                if FIXED:  # Bug: leadership outlives the session that held the lock.
                    leader = False
                conn.execute("SET idle_session_timeout = '8s'")
                while True:
                    if not leader:
                        leader = conn.execute("SELECT pg_try_advisory_lock(73110)").fetchone()[0]
                    if leader:
                        conn.execute(
                            "INSERT INTO reminder_runs (id, node) VALUES (%s, %s)", [uuid.uuid4(), name]
                        )
                        log.info("leader %s ran tick %d", name, time.time())
                    time.sleep(1 - time.time() % 1)
        except psycopg.Error as error:
            log.warning("%s disconnected: %s", name, error)
            time.sleep(1)


if __name__ == "__main__":
    setup = Database()
    setup.retry(SCHEMA)
    setup.close()
    spawn(node, "east")
    node("west")
