"""Connection strings for libpq. Source: PostgreSQL manual, "Database Connection Control Functions"."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

CONNECT_TIMEOUT_S: Final = 2
TCP_USER_TIMEOUT_MS: Final = 5000
SERVER_ADDRESS: Final = "concat(host(inet_server_addr()), '/', inet_server_port())"
"""SQL for the server's own address and port, even if the connection goes through a proxy."""
SSL_REQUEST: Final = b"\0\0\0\x08\x04\xd2\x16\x2f"
"""The SSLRequest message, to which every server replies with one letter.

Source: PostgreSQL manual, "Message Formats".
"""
_BY_HOST: Final = ("host", "hostaddr", "port")


def multi_host_dsn(hosts: Sequence[tuple[str, int]], database: str, user: str, attributes: str) -> str:
    """Return a connection string that tries the hosts in order until one matches ``target_session_attrs``.

    The string sets two timeouts. Without ``connect_timeout``, libpq waits minutes for a dead host. Without
    ``tcp_user_timeout``, an open connection to a host that lost power hangs. The string contains no password,
    because libpq reads the password from the password file.
    """
    return (
        f"host={','.join(address for address, _port in hosts)}"
        f" port={','.join(str(port) for _address, port in hosts)}"
        f" dbname={database} user={user} target_session_attrs={attributes}"
        f" connect_timeout={CONNECT_TIMEOUT_S} tcp_user_timeout={TCP_USER_TIMEOUT_MS}"
    )


def per_host(params: Mapping[str, str]) -> list[dict[str, str]]:
    """Split libpq parameters that list several hosts into one set of parameters for each host.

    Raises:
        ValueError: ``host``, ``hostaddr`` or ``port`` has neither a single value nor one value for each host.
    """
    common = {key: value for key, value in params.items() if key not in _BY_HOST}
    lists = {key: params.get(key, "").split(",") for key in _BY_HOST}
    count = max(len(lists["host"]), len(lists["hostaddr"]))
    for key, values in lists.items():
        if len(values) not in (1, count):
            raise ValueError(f"got {len(values)} {key} values for {count} hosts")
    own = [{key: values[at % len(values)] for key, values in lists.items()} for at in range(count)]
    return [{**common, **{key: value for key, value in host.items() if value}} for host in own]
