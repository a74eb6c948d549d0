title: The consensus store loses its leader, then its majority
