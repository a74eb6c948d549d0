"""Infers how production works where a lab must imitate it: the clients' path, their roles and the archive."""
