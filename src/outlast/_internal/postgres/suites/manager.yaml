title: Crashes of the cluster manager or the monitor while PostgreSQL keeps running
