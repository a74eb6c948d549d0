"""Finds the secrets in collected files and replaces them. All other text is kept, because the copy has to run."""

from outlast.plugins._stack.collect.passwords.replacement import Passwords

__all__ = ["Passwords"]
