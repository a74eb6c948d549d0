"""Creates hosts and networks, and starts, observes and removes the clusters on them."""
