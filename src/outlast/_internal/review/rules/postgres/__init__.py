"""The rules of a review for PostgreSQL and its proxies."""
