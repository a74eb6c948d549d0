"""Turns a change of a cluster's settings into a diff of the user's own files, or into manual steps.

To take part, a plugin registers a ``ConfigEditor`` in the ``editors`` field of its ``Plugin``. Nothing in this
package writes to a file.
"""
