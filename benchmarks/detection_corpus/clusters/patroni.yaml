rto: 40s
