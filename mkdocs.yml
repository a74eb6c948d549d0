# The documentation as a site, made by `make docs`: the pages of docs/, and what tools/docs_site.py makes from the code.
# Zensical reads the format of MkDocs.
site_name: Outlast
site_description: Outlast proves that a database cluster survives.
repo_url: https://github.com/outlast-project/outlast
edit_uri: ""
docs_dir: build/docs
site_dir: build/site
theme:
  name: material
  font: false # no request leaves the reader's machine
  features: [navigation.sections, navigation.indexes, content.code.copy, toc.follow]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, toggle: {icon: material/weather-night, name: Dark}}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, toggle: {icon: material/weather-sunny, name: Light}}
plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          paths: [src]
          options: {show_source: false, heading_level: 2, show_root_heading: true, inherited_members: true}
markdown_extensions: [pymdownx.highlight, pymdownx.superfences, tables, toc: {permalink: true}]
validation: {nav: {omitted_files: warn}, links: {anchors: warn, not_found: warn, absolute_links: warn}}
nav:
  - Get started:
      - Outlast: index.md
      - tour.md
  - Tutorial:
      - tutorial/first-drill.md
      - tutorial/your-application.md
      - tutorial/your-cluster.md
      - tutorial/your-ci.md
  - How to:
      - assess.md
      - drills.md
      - testing-your-application.md
      - drivers.md
      - testing-guide.md
      - import.md
      - import-patroni.md
      - postgresql-versions.md
      - Words of other tools: words.md
      - suites.md
      - operator.md
      - attach.md
      - kubernetes.md
      - soak.md
      - campaigns.md
      - fast-forward.md
      - tuning.md
      - lab-settings.md
      - workloads.md
      - datasets.md
      - monitoring.md
      - live-page.md
      - backup.md
      - zones.md
      - tls.md
      - upgrades.md
      - cdc.md
      - runtimes.md
  - Reference:
      - Commands: reference/commands.md
      - Output, completion, removal: commands.md
      - reference/settings.md
      - reference/drills.md
      - reference/suites.md
      - reference/faults.md
      - reference/workloads.md
      - reference/checks.md
      - reference/python.md
      - reference/schemas.md
      - kubernetes-reference.md
      - files.md
      - json.md
      - compatibility.md
      - GLOSSARY.md
      - balancer-api.md
      - CHANGELOG.md
  - Explanation:
      - how-it-works.md
      - reports.md
      - checkers.md
      - track-record.md
      - pitfalls.md
      - pgpool.md
      - pg_auto_failover.md
      - peers.md
      - repmgr.md
      - routes.md
      - raftlog.md
      - raftlog-shards.md
      - ARCHITECTURE.md
      - walkthrough.md
      - requirements.md
      - adr/README.md
  - Contributing:
      - CONTRIBUTING.md
      - plugins.md
