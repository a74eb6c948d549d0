rto: 50s
