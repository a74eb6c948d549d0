"""Reads and edits haproxy.cfg.

The module ``parser`` parses the files into the classes of the module ``sections``. The module ``editor`` changes
lines in the files.
"""
