"""The review of PostgreSQL and its proxies, and the model that all reviews share."""
