"""Configuration review rules for Pgpool-II."""
