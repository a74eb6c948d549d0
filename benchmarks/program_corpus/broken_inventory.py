"""The reconnect flag is never cleared, so every health check leaks another connection."""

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
CREATE TABLE IF NOT EXISTS inventory_moves (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now());
"""
INSERT = "INSERT INTO inventory_moves (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("inventory_moves")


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


opened = []
needs_reconnect = threading.Event()


def monitor():
    while True:
        time.sleep(3)
        if needs_reconnect.is_set():
            try:
                opened.append(connect())
                if FIXED:  # Bug: success leaves the flag set.
                    needs_reconnect.clear()
            except psycopg.Error as error:
                log.warning("reconnect failed: %s", error)


def record():
    while True:
        conn = opened[-1]
        try:
            conn.execute(INSERT, [uuid.uuid4()])
        except psycopg.Error as error:
            log.warning("write failed: %s", error)
            conn.close()
            needs_reconnect.set()
        time.sleep(0.25)


if __name__ == "__main__":
    setup = Database()
    setup.retry(SCHEMA)
    setup.close()
    opened.append(connect())
    spawn(monitor)
    record()
