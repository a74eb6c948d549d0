"""What is known about a user's cluster, wherever it is tested."""
