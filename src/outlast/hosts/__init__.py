"""Labs and their isolated hosts, which all run on one machine."""
