"""Runs a user's application unmodified, and measures it on the servers.

    settings ─▶ environment ─▶ worker                      run the program on the clients' host
    sampling ─▶ wal_copy ─▶ commits ─▶ checks              find its commits, and which of them were lost

``session`` ties both together. The method is described in docs/concepts/verdicts.md.
"""
