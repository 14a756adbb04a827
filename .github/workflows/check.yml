# The checks that need no root. .ci/run has the others.
name: Check
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        target: [test-short, test-long, test-race-sample, compat, interop, lint]
    # Its protoc is 3.21.12, the version that the generated files name.
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - if: matrix.target == 'lint'
        uses: actions/setup-node@v5
        with:
          node-version-file: scripts/lint/package.json
      - if: matrix.target == 'lint'
        run: sudo apt-get update && sudo apt-get install -y protobuf-compiler libprotobuf-dev shellcheck
      # Ubuntu denies user namespaces by default, and compat would skip the tests that need one.
      - if: matrix.target == 'compat'
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: make ${{ matrix.target }}
