"""``outlast assess``: finds what breaks a cluster, proves it on real labs, and verifies a remedy.

An assessment runs the "standard failures": the drills that the system's plugin lists for the cluster, such as
a power loss on the primary. A simulation may then propose further drills, which do not affect the verdict.

experiment   turns a failure into a drill for one cluster, with limits and an expected duration
outcome      interprets the report of one run
timeline     selects the events of a run that explain a finding
cases        tracks the runs of each failure, and decides whether each remedy works
schedule     chooses the next run
suspects     runs the simulation that proposes further drills
result       builds the findings and the verdict
assessor     runs the whole assessment within its time budget
"""
