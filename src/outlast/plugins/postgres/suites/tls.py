"""Suite ``tls``: certificates change under load, in time and too late. See docs/tls.md."""

from __future__ import annotations

from typing import Final

from outlast.experiments.suites.expected import Case, Expected

TITLE: Final = "Certificates are replaced without an outage, and broken ones are found"

_LOCKED_OUT: Final = Expected(
    ("outage",), "no client can verify the primary, and Patroni sees no reason to fail over", must=True
)

CASES: Final = (
    Case(
        "ca-rotation-untrusted",
        "Servers change to an authority that nobody was given",
        "ca-rotation",
        "patroni",
        ("timeline.0.params.trusted=false",),
        _LOCKED_OUT,
    ),
    Case(
        "certificate-expired",
        "Clients reconnect while the primary's certificate is expired",
        "certificate-renewed-late",
        "patroni",
        ("timeline.0.heal=18s",),
        _LOCKED_OUT,
    ),
    Case(
        "certificate-of-another-host",
        "Clients reconnect while the primary has another host's certificate",
        "certificate-renewed-late",
        "patroni",
        ("timeline.0.heal=18s", "timeline.0.fault=cert_wrong_name"),
        _LOCKED_OUT,
    ),
)
