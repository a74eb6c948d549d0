"""Entry point: python tests/support/kubernetes --help."""

import sys
from pathlib import Path

sys.path[0] = str(Path(__file__).resolve().parents[1])

from kubernetes.command import main  # noqa: E402

try:
    main()
except AssertionError as error:
    sys.exit(f"kubernetes: {error}")
