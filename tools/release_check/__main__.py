"""Starts the release check."""

import signal

from tools.release_check.runner import main

signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's background job ignores it
signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))
raise SystemExit(main())
