"""A shop that survives failovers: a web process takes orders, and a worker ships them."""

import json
import os
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg


def connect() -> psycopg.Connection:
    """Connect with timeouts. Without them, a connection to a dead host hangs for minutes."""
    return psycopg.connect(
        os.environ["DATABASE_URL"],
        autocommit=True,
        prepare_threshold=None,  # a transaction pooler may not carry prepared statements
        connect_timeout=2,
        tcp_user_timeout=3000,
        keepalives_idle=1,
        keepalives_interval=1,
    )


class Orders(BaseHTTPRequestHandler):
    """Stores each order once, even if the customer sends it again."""

    def do_POST(self) -> None:
        order = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            with connect() as connection:
                connection.execute("INSERT INTO orders VALUES (%s) ON CONFLICT DO NOTHING", [order["number"]])
        except psycopg.Error:
            self.send_response(503)
        else:
            self.send_response(201)
        self.end_headers()


def migrate() -> None:
    with connect() as connection:
        connection.execute("CREATE TABLE orders (number bigint PRIMARY KEY, shipped bool DEFAULT false)")


def web() -> None:
    ThreadingHTTPServer(("localhost", 8000), Orders).serve_forever()


def work() -> None:
    while True:
        try:
            with connect() as connection:
                while True:
                    connection.execute("UPDATE orders SET shipped = true WHERE NOT shipped")
                    time.sleep(0.2)
        except psycopg.Error as error:  # also if the old primary has returned as a read-only standby
            print(f"reconnecting: {error}")
            time.sleep(0.5)


if __name__ == "__main__":
    {"migrate": migrate, "web": web, "work": work}[sys.argv[1]]()
