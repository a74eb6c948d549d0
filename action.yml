name: Outlast
description: Prove that a PostgreSQL cluster survives, in a job on a Linux runner
# With a copy of this repository in yours: `uses: ./vendor/outlast`. It installs Outlast from that copy.
inputs:
  run:
    description: A suite or a drill with its options, as after `outlast`
    default: suite failover --profile fast
  reports:
    description: Folder for the verdicts as JUnit and the reports as pages, kept as an artifact
    default: outlast-reports
  artifact:
    description: Name of the artifact; by default, the folder's name with a random suffix, so that it is unique in a matrix
    default: ""
outputs:
  artifact:
    description: Name of the uploaded artifact
    value: ${{ steps.artifact.outputs.name }}
runs:
  using: composite
  steps:
    - name: Let an ordinary user make namespaces
      shell: bash
      run: sudo sysctl -q -w kernel.apparmor_restrict_unprivileged_userns=0 || true
    - name: Install
      shell: bash
      run: |
        python3 -m venv "$RUNNER_TEMP/outlast"
        "$RUNNER_TEMP/outlast/bin/pip" install --quiet "$GITHUB_ACTION_PATH[all]"
        echo "$RUNNER_TEMP/outlast/bin" >> "$GITHUB_PATH"
        echo "OUTLAST_STATE=$RUNNER_TEMP/outlast-state" >> "$GITHUB_ENV"
    - name: Run
      shell: bash
      env: {WORDS: "${{ inputs.run }}", REPORTS: "${{ inputs.reports }}"}
      run: |
        mkdir -p "$REPORTS"
        read -ra words <<< "$WORDS"
        outlast "${words[@]}" --junit "$REPORTS/verdicts.xml" | tee "$REPORTS/verdicts.txt"
    - name: Keep what was seen
      if: always()
      shell: bash
      env: {REPORTS: "${{ inputs.reports }}"}
      run: |
        for run in "$OUTLAST_STATE"/runs/*/; do
          outlast report "$run" --html "$REPORTS/$(basename "$run").html" || true
        done
        (echo '```text'; cat "$REPORTS/verdicts.txt"; echo '```') >> "$GITHUB_STEP_SUMMARY"
        outlast down --all
    - name: Name the artifact
      id: artifact
      if: always()
      shell: bash
      env: {NAME: "${{ inputs.artifact }}", REPORTS: "${{ inputs.reports }}"}
      run: |
        unique="$REPORTS-$GITHUB_JOB-$(head -c 8 /proc/sys/kernel/random/uuid)"
        echo "name=${NAME:-${unique//[^A-Za-z0-9_-]/-}}" >> "$GITHUB_OUTPUT"
    - if: always()
      uses: actions/upload-artifact@v4
      with: {name: "${{ steps.artifact.outputs.name }}", path: "${{ inputs.reports }}"}
