title: Failover behaviour of Java, Go, JavaScript, Python and C client drivers
settings: [profile=fast]
checks:
  - .suites.drivers:CHECKS
