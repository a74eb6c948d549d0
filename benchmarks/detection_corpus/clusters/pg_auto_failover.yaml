rto: 60s
