"""Code that exists only for users of earlier releases. They reach it through ``outlast/moved.txt``.

A module's ``replacements`` holds the names that take precedence over today's. ``moved.txt`` lists that object
first instead of the whole module, whose imports would take precedence too.
"""
