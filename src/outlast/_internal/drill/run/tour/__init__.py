"""Runs one step of the tour, in which a cluster's redundant parts do their jobs under load.

``postgres/failures/tour.py`` plans the steps, and ``assess/coverage.py`` combines their results.
"""
