"""A signup worker meets more name collisions as it runs and logs routine errors."""

import logging
import os
import random
import time
import uuid

import psycopg

SCHEMA = """
CREATE TABLE IF NOT EXISTS signup_accounts (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now(), name text UNIQUE, age int CHECK (age > 0));
"""
INSERT = "INSERT INTO signup_accounts (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("signup_accounts")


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


REGISTER = "INSERT INTO signup_accounts (id, name, age) VALUES (%s, %s, %s) ON CONFLICT (id) DO NOTHING"


def register():
    db = Database()
    while True:
        account = uuid.uuid4()
        name = f"user{random.randrange(900)}"
        age = -1 if random.random() < 0.02 else random.randint(18, 90)
        try:
            db.retry(REGISTER, [account, name, age])
            log.info("welcome, %s", name)
        except psycopg.errors.UniqueViolation:
            log.warning("%s is taken; adding a suffix", name)
            db.retry(REGISTER, [account, f"{name}-{account}", age])
        except psycopg.errors.CheckViolation:
            log.exception("rejected an invalid signup")
        time.sleep(min(2, 0.05 + random.expovariate(4)))


if __name__ == "__main__":
    setup = Database()
    setup.retry(SCHEMA)
    setup.close()
    register()
