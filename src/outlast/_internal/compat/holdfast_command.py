"""The ``holdfast`` program, which runs ``outlast`` under its former name and uses that name in its output."""

from __future__ import annotations

import os
import sys

from outlast._internal.base.former_name import FORMER_NAME, PROGRAM_VARIABLE
from outlast._internal.frontends.cli import main as program


def main() -> None:
    """Run the command line and exit with its code."""
    os.environ[PROGRAM_VARIABLE] = FORMER_NAME
    sys.exit(program.run(sys.argv[1:], program=FORMER_NAME))


if __name__ == "__main__":
    main()
