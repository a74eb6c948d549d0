"""The container health check, which tests that every published port responds. ``docker ps`` shows the result.

    python health.py FOLDER ADDRESS

FOLDER is the host's directory, in which the file ``published`` lists one port per line. Docker runs this
script repeatedly in every container, so it is a single file that imports only the standard library.
"""

import os
import socket
import sys

PUBLISHED = "published"
TIMEOUT_S = 3.0

QUESTION = bytes.fromhex("00000008 04d2162f")
"""PostgreSQL's SSLRequest, which is sent to every port.

A PostgreSQL server answers with one byte and logs nothing. The lab's other programs reply with an error or close
the connection. A frozen program does neither, although its kernel still accepts the connection. Source:
PostgreSQL manual, "Message Formats".
"""


def trouble(folder: str, address: str) -> str:
    """Describe the first published port that does not respond, or return "" if they all do."""
    try:
        with open(os.path.join(folder, PUBLISHED)) as file:  # noqa: PTH118, PTH123 - pathlib would dominate the run time
            ports = [int(line) for line in file]
    except FileNotFoundError:
        return ""  # the host publishes no ports
    for port in ports:
        try:
            with socket.create_connection((address, port), TIMEOUT_S) as connection:
                connection.sendall(QUESTION)
                connection.shutdown(socket.SHUT_WR)
                connection.recv(1)
        except ConnectionResetError:
            continue
        except OSError as error:
            return f"port {port}: {error}"
    return ""


if __name__ == "__main__":
    sys.exit(trouble(*sys.argv[1:3]) or None)
