# Runs `npm test` without root, so its markets are light ones. For a tag, the release workflow calls this one.
name: test
on:
  push:
    branches: ["**"]
  pull_request:
  workflow_call:
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  test:
    runs-on: ubuntu-24.04
    # The test runner stops itself before this limit, in time to report.
    timeout-minutes: 100
    env:
      # The runner's Chromium is a development snapshot, and its Chrome a stable release.
      DEKUPER_CHROMIUM: /usr/bin/google-chrome
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        # Some tests read earlier releases from the history.
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with: {node-version: 26.15.1, cache: npm}
      - uses: actions/setup-go@d35c59abb061a4a6fb18e82ac0862c26744d6ab5 # v5.5.0
        with: {go-version-file: agent/go.mod, cache-dependency-path: agent/go.sum}
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
        with: {python-version-file: .python-version}
      - name: Allow the user namespaces that isolate light pods
        run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
      - name: Fail if suites would be skipped for a missing requirement
        shell: node {0}
        run: |
          import(`${process.cwd()}/test/lib/needs.ts`).then(({ unless }) => {
            const reason = unless("chromium", "user-namespaces", "go", "gcc", "python-venv", "program:script");
            if (reason) throw new Error(`The runner ${reason}.`);
          });
      - run: npm test
