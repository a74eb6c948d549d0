"""Starts the release check."""

from tools.release_check.runner import main

raise SystemExit(main())
