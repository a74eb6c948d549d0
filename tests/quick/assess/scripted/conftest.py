"""The tests in this directory assess scripted labs."""

from scripted_assessment import assess, labs  # noqa: F401
