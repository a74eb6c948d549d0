"""The cache refresher exits, so responses carry a frozen timestamp while new quotes are stored."""

import contextlib
import json
import logging
import os
import random
import sys
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg

FIXED = "fixed" in sys.argv[1:]
SCHEMA = """
CREATE TABLE IF NOT EXISTS quote_ticks (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now());
"""
INSERT = "INSERT INTO quote_ticks (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("quote_ticks")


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


snapshot = {}


def refresh():
    db = Database()
    while True:
        try:
            count, newest = db.once("SELECT count(*), max(created) FROM quote_ticks")[0]
            snapshot.update(quotes=count, as_of=newest)
        except psycopg.Error:
            if not FIXED:  # Bug: a closed connection is mistaken for shutdown.
                return
        time.sleep(1)


def route(path):
    return 200, dict(snapshot)


class Handler(BaseHTTPRequestHandler):
    def respond(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            status, result = route(self.path)
        except psycopg.Error as error:
            log.error("%s failed: %s", self.path, error)
            status, result = 503, {"error": "database unavailable"}
        body = json.dumps(result, default=str).encode()
        with contextlib.suppress(ConnectionError):
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    do_GET = do_POST = respond

    def log_message(self, *args):
        pass


if __name__ == "__main__":
    setup = Database()
    setup.retry(SCHEMA)
    setup.close()
    spawn(produce, 0.25)
    spawn(refresh)
    ThreadingHTTPServer(("127.0.0.1", 18736), Handler).serve_forever()
