"""What Outlast knows of each operator: how its clusters are recognised, and how they are asked for a switchover."""
