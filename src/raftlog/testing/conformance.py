"""An alias of ``raftlog.conformance``, kept because this import path was released."""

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
