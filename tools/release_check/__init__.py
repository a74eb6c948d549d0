"""The release check: runs every shipped drill and suite, an assessment of each manager, and the manual, in real labs.

``plan`` lists the items and their commands, ``judge`` compares each result with what is expected, and ``runner`` runs
the commands and keeps the results. Start it with ``python -m tools.release_check``.
"""
