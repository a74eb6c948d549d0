"""The Docker runtime: one container for each host and one for the lab, on a private network."""
