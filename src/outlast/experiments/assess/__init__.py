"""``outlast assess``: finds what breaks a cluster, proves it on real labs, and verifies a remedy.

experiment   a failure as a drill on one cluster, with its limits and its expected length
outcome      what a run's report shows; timeline: its events
cases        the runs of each failure, and what they say about each remedy
schedule     which run comes next
suspects     the simulation's proposals
result       findings and verdict
assessor     the loop that runs it all within the budget
"""
