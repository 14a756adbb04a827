# The quick checks. .ci/run has the others, which need root.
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
        target: [test, test-long, lint]
    # Its protoc is 3.21.12, the version that the generated files name.
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
      - if: matrix.target == 'lint'
        run: sudo apt-get update && sudo apt-get install -y protobuf-compiler libprotobuf-dev shellcheck
      - run: make ${{ matrix.target }}
