"""Real clusters that judge Outlast. Nothing here imports Outlast; it is only run as a command."""
