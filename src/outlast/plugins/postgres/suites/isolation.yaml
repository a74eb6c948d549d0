title: No anomaly that the isolation level forbids; the long fork that standbys bring is found
