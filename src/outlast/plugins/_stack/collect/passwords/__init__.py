"""Finds the secrets in the files that ``outlast collect`` copies from the user's hosts, and replaces them.

All other text is kept, because a lab must be able to run the copied files.
"""

from outlast.plugins._stack.collect.passwords.replacement import Passwords

__all__ = ["Passwords"]
