"""A second released name of ``raftlog.conformance``."""

import sys

from raftlog.conformance import (
    MembershipScenario,
    Mismatch,
    comparable,
    main,
    parse,
    parse_changes,
    run_file,
    run_quorum,
)

__all__ = [
    "MembershipScenario",
    "Mismatch",
    "comparable",
    "main",
    "parse",
    "parse_changes",
    "run_file",
    "run_quorum",
]

if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
