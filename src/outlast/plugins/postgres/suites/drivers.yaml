title: Programs in Java, Go, JavaScript, Python and C survive a failover, given the right settings
settings: [profile=fast]
checks:
  - .suites.drivers:CHECKS
