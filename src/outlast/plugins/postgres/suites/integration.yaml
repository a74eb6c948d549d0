title: "Applications go on through real failures: load, vectors, parallel writers, spread reads"
checks:
  - .suites.integration:CHECKS
