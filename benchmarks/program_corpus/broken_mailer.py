"""Acknowledgements use a cursor on the dead connection, so the same mail is sent forever."""

import contextlib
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
CREATE TABLE IF NOT EXISTS mail_outbox (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now(), done boolean DEFAULT false, attempts int DEFAULT 0);
"""
INSERT = "INSERT INTO mail_outbox (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("mail_outbox")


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


def produce(pause):
    db = Database()
    while True:
        db.retry(INSERT, [uuid.uuid4()])
        time.sleep(pause)


def deliver():
    ack = None
    while True:
        try:
            with connect() as conn:
                if FIXED or ack is None:  # Bug: the cursor belongs to the first connection.
                    ack = conn.cursor()
                while True:
                    rows = conn.execute(
                        "UPDATE mail_outbox SET attempts = attempts + 1 WHERE id IN (SELECT id FROM mail_outbox "
                        "WHERE NOT done ORDER BY created LIMIT 3) RETURNING id"
                    ).fetchall()
                    for (mail,) in rows:
                        log.info("sent %s", mail)
                        with contextlib.suppress(psycopg.Error):
                            ack.execute("UPDATE mail_outbox SET done = true WHERE id = %s", [mail])
                    time.sleep(0.5)
        except psycopg.Error as error:
            log.warning("reconnecting: %s", error)
            time.sleep(1)


if __name__ == "__main__":
    setup = Database()
    setup.retry(SCHEMA)
    setup.close()
    spawn(produce, 0.3)
    deliver()
