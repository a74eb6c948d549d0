# Everything is stopped and started again, every three minutes for as long as one likes.
# Source: requirement A16. The modes setup, validate, test, failover and all are `outlast up`, `validate`, `drill`,
# `failover` and `soak`.
title: Stop everything, wait three seconds, start everything; all is back, nothing is lost
