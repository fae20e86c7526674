# For a tag such as v0.2.0, runs the tests, and then publishes the images of daemon and pod agent, and the Helm chart that names them.
# GitHub makes new packages private, so the first run fails at the pull without a login. Make the three public, and run it again.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/test.yml
  publish:
    needs: test
    permissions:
      contents: read
      packages: write
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false}
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with: {node-version: 26.15.1}
      - uses: actions/setup-go@d35c59abb061a4a6fb18e82ac0862c26744d6ab5 # v5.5.0
        with: {go-version-file: agent/go.mod}
      - run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring
      - run: npm run images -- "ghcr.io/${GITHUB_REPOSITORY,,}" --version "${GITHUB_REF_NAME#v}"
        env:
          DEKUPER_REGISTRY_USER: ${{ github.actor }}
          DEKUPER_REGISTRY_PASSWORD: ${{ secrets.GITHUB_TOKEN }}
      - name: Show images.json, for npm run deploy
        run: sed 's/^/    /' dist/images/images.json >> "$GITHUB_STEP_SUMMARY"
