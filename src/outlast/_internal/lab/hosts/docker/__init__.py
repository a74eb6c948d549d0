"""The Docker runtime: one container for each host, plus one for the lab as a whole, on a private network."""
