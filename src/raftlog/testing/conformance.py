"""A second released name of ``python -m raftlog.conformance``."""

import sys

from raftlog.conformance import main

if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
