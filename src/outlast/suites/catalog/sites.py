"""Suite ``sites``: its drills, and for each a layout or setting that does not survive it. See docs/zones.md."""

from __future__ import annotations

from typing import Final

from outlast.suites.expected import Case, Expected

TITLE: Final = "A cluster survives the loss of a site, and of the link between two sites"

CASES: Final = (
    Case("zone-lost", "One of three zones loses power", "site-lost", "three-zones"),
    Case(
        "site-lost-without-witness",
        "The lost site held two of the three etcd members",
        "site-lost",
        "two-sites-and-witness",
        (
            "zones={a: [pg-node-1, etcd-node-1, etcd-node-3], b: [pg-node-2, etcd-node-2]}",
            "links={a-b: {delay: 5ms}}",
        ),
        Expected(("outage", "leader_changes"), "the surviving site has no etcd quorum", must=True),
    ),
    Case(
        "site-link-lost-strict",
        "The link to the only standby is lost under sync=strict",
        "site-link-lost",
        "two-sites-and-witness",
        ("sync=strict",),
        Expected(("outage",), "commits wait for the standby for as long as the link is down", must=True),
    ),
)
