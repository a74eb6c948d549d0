title: A replicated log, and a failure every 20 seconds
