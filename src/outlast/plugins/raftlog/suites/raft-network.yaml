title: A replicated log under delay, loss, partition and late closes, on client and on peer links
