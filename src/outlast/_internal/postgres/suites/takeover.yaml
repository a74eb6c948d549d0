# The cluster is shut down and restarted every 3 minutes for the requested duration.
title: Repeated shutdown and restart of the entire cluster
