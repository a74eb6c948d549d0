# A GitLab CI/CD template. With a copy of this repository in yours: `include: local: vendor/outlast/templates/survives.yml`.
# As a component, from a project of its own on your server, it needs the input `source`.
# The runner must allow namespaces in its containers: privileged = true, or a shell executor.
spec:
  inputs:
    run:
      description: A suite or a drill with its options, as after `outlast`
      default: suite failover --profile fast
    source:
      description: What pip installs, such as a directory, a wheel or the URL of your copy of the repository
      default: ./vendor/outlast[all]
---
survives:
  image: python:3.12-bookworm
  timeout: 1h
  variables:
    OUTLAST_STATE: $CI_PROJECT_DIR/outlast-state
  script:
    - python -m pip install --quiet '$[[ inputs.source ]]'
    - mkdir -p outlast-reports
    - outlast $[[ inputs.run ]] --junit outlast-reports/verdicts.xml
  after_script:
    - |
      for run in "$OUTLAST_STATE"/runs/*/; do
        outlast report "$run" --html "outlast-reports/$(basename "$run").html" || true
      done
    - outlast down --all
  artifacts:
    when: always
    expire_in: 2 weeks
    reports: {junit: outlast-reports/verdicts.xml}
    paths: [outlast-reports]
