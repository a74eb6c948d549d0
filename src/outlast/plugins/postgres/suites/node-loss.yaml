title: Each way to lose a node, a planned move, and who is promoted
