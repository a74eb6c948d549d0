"""The prepared statement cache outlives its session, so searches return empty results with status 200."""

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
CREATE TABLE IF NOT EXISTS search_documents (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now());
"""
INSERT = "INSERT INTO search_documents (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("search_documents")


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


prepared = set()
search_lock = threading.Lock()
session = None


def search():
    global session
    if session is None or session.closed:
        session = connect()
        if FIXED:  # Bug: the new session has none of these statements.
            prepared.clear()
    try:
        if "latest" not in prepared:
            session.execute("PREPARE latest AS SELECT id FROM search_documents ORDER BY created DESC LIMIT 3")
            prepared.add("latest")
        return session.execute("EXECUTE latest", prepare=False).fetchall()
    except psycopg.Error as error:
        log.warning("search failed: %s", error)
        return []


def route(path):
    if not search_lock.acquire(timeout=1):
        return 503, {"error": "busy"}
    try:
        return 200, {"results": search()}
    finally:
        search_lock.release()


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
    spawn(produce, 0.5)
    ThreadingHTTPServer(("127.0.0.1", 18735), Handler).serve_forever()
