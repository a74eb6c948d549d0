"""Labs and their hosts: isolated hosts on this machine, or the existing hosts of an attached cluster."""
